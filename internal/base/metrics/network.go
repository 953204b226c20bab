package metrics

import "github.com/prometheus/client_golang/prometheus"

// Network holds the metrics of messages to and from clients and other members. Except for KnownPeers, the
// metrics about peers have no series in a cluster of one member.
type Network struct {
	// ClientReceivedBytes and ClientSentBytes are the total size of client messages.
	ClientReceivedBytes, ClientSentBytes *Counter
	// StreamFailures counts client streams that failed, by Type ("receive", "send") and API ("watch", ...).
	StreamFailures *prometheus.CounterVec

	// PeerReceivedBytes is the total size of messages from peers, by From.
	PeerReceivedBytes *prometheus.CounterVec
	// PeerSentBytes is the total size of messages to peers, by To.
	PeerSentBytes *prometheus.CounterVec
	// PeerSentFailures counts lost messages to peers, by To.
	PeerSentFailures *prometheus.CounterVec
	// PeerReceivedFailures counts messages from peers that could not be processed, by From.
	PeerReceivedFailures *prometheus.CounterVec
	// PeerRoundTrip is the round-trip time to a peer, by To.
	PeerRoundTrip *prometheus.HistogramVec
	// ActivePeers is 1 for a connected peer, by Local and Remote.
	ActivePeers *prometheus.GaugeVec
	// DisconnectedPeers counts lost connections, by Local and Remote.
	DisconnectedPeers *prometheus.CounterVec
	// KnownPeers is 1 for every member in the member list, including this one, by Local and Remote.
	KnownPeers *prometheus.GaugeVec
	// RefusedPeers is 1 for a peer that this member has refused and that has not connected since, by Remote and reason.
	RefusedPeers *prometheus.GaugeVec

	// SnapshotSend is about snapshot transfers to peers, by To.
	SnapshotSend SnapshotTransfer
	// SnapshotReceive is about snapshot transfers from peers, by From.
	SnapshotReceive SnapshotTransfer
}

// The reasons of Network.RefusedPeers.
const (
	RefusedDiverged    = "diverged"            // its log contradicts this member's
	RefusedDataLost    = "data-lost"           // its data directory was wiped or replaced by an older copy
	RefusedRelease     = "release"             // its release is too old for the cluster
	RefusedCertificate = "certificate-expired" // by this member's clock, its certificate is not valid now
)

// SnapshotTransfer holds the metrics of snapshot transfers in one direction.
type SnapshotTransfer struct {
	// Success and Failures count finished transfers.
	Success, Failures *prometheus.CounterVec
	// Inflight is the number of transfers in progress.
	Inflight *prometheus.GaugeVec
	// Duration is the duration of a transfer.
	Duration *prometheus.HistogramVec
}

func newNetwork(b *builder) *Network {
	return &Network{
		ClientReceivedBytes:  b.hotCounter("etcd_network_client_grpc_received_bytes_total", "Bytes received from clients."),
		ClientSentBytes:      b.hotCounter("etcd_network_client_grpc_sent_bytes_total", "Bytes sent to clients."),
		StreamFailures:       b.counterVec("etcd_network_server_stream_failures_total", "Client streams that failed.", "Type", "API"),
		PeerReceivedBytes:    b.counterVec("etcd_network_peer_received_bytes_total", "Bytes received from peers.", "From"),
		PeerSentBytes:        b.counterVec("etcd_network_peer_sent_bytes_total", "Bytes sent to peers.", "To"),
		PeerSentFailures:     b.counterVec("etcd_network_peer_sent_failures_total", "Messages to peers that were lost.", "To"),
		PeerReceivedFailures: b.counterVec("etcd_network_peer_received_failures_total", "Messages from peers that could not be processed.", "From"),
		PeerRoundTrip: b.histogramVec("etcd_network_peer_round_trip_time_seconds",
			"Time of one round trip to a peer.", exponential(0.0001, 16), "To"),
		ActivePeers:       b.gaugeVec("etcd_network_active_peers", "Peers that are connected.", "Local", "Remote"),
		DisconnectedPeers: b.counterVec("etcd_network_disconnected_peers_total", "Lost connections to peers.", "Local", "Remote"),
		KnownPeers:        b.gaugeVec("etcd_network_known_peers", "Peers in the member list.", "Local", "Remote"),
		RefusedPeers: b.gaugeVec("keelson_network_refused_peers",
			"Peers that were refused and have not connected since.", "Remote", "reason"),
		SnapshotSend:    newSnapshotTransfer(b, "etcd_network_snapshot_send_", "To"),
		SnapshotReceive: newSnapshotTransfer(b, "etcd_network_snapshot_receive_", "From"),
	}
}

func newSnapshotTransfer(b *builder, prefix, peer string) SnapshotTransfer {
	return SnapshotTransfer{
		Success:  b.counterVec(prefix+"success", "Snapshot transfers that succeeded.", peer),
		Failures: b.counterVec(prefix+"failures", "Snapshot transfers that failed.", peer),
		Inflight: b.gaugeVec(prefix+"inflights_total", "Snapshot transfers in progress.", peer),
		Duration: b.histogramVec(prefix+"total_duration_seconds", "Time of a whole snapshot transfer.", exponential(0.1, 10), peer),
	}
}
