package main

import (
	"fmt"
	"slices"
)

// The assumed cluster. A kubelet renews its lease every ten seconds, and leases are half of all writes.
const (
	plannedNodes  = 100_000
	plannedWrites = plannedNodes / 10 * 2 // per second
	plannedPods   = plannedNodes * podsPerNode
)

// pairsOf returns the pairs of a group, or nil if it did not run.
func (r report) pairsOf(group string) []pair {
	if i := slices.IndexFunc(r.Results, func(res result) bool { return res.Group == group }); i >= 0 {
		return r.Results[i].Pairs
	}
	return nil
}

// kubeTable returns the rows about Kubernetes' load with pods of the usual size.
func (r report) kubeTable() string {
	lines := [][]string{{"Workload", "Metric", r.A, r.B, "ratio", "range"}}
	for _, row := range kubeGroup("kube", "pod", "5 KB").rows {
		row.metrics = slices.DeleteFunc(slices.Clone(row.metrics), func(m metric) bool { return m == clientCPU || m == deliveryP50 })
		lines = append(lines, r.rowLines(r.pairsOf("kube"), row)...)
	}
	return align(lines)
}

// sizing extrapolates the measured costs to plannedNodes. It is empty without them.
func (r report) sizing() string {
	cpu, found := summarize(r.pairsOf("kube"), "kubefull", serverCPU)
	if !found {
		return ""
	}
	data := plannedPods * podBytes() / 1e9
	text := fmt.Sprintf("\n## What %s nodes need\n\nThis is arithmetic, not a measurement. It assumes %d pods per node (%s GB), "+
		"a lease renewal per node every 10 s, the mix above (%s writes/s), %d API servers, and costs that grow linearly.\n\n"+
		"- **Processors:** %s busy cores for all members together, from the cost of a write with %d in flight; %s: %s.\n",
		number(plannedNodes), podsPerNode, number(data), number(plannedWrites), apiServers,
		number(cpu.A*plannedWrites/1e6), kubeInFlight, r.B, number(cpu.B*plannedWrites/1e6))
	if sent, found := summarize(r.pairsOf("kube"), "kubebytes", peerBytes); found {
		const podShare = 0.3
		text += fmt.Sprintf("- **Network:** %s MB/s per follower for pod updates; %s: %s MB/s.\n",
			number(sent.A*podShare*plannedWrites/1e6), r.B, number(sent.B*podShare*plannedWrites/1e6))
	}
	return text + "- **A member's** memory and start grow with its keys: see [the figures for larger stores](../internals/decisions/storage.md#larger-stores).\n"
}
