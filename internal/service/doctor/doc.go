// Package doctor examines a running cluster and says in words what is wrong with it, how certain that is, and what
// to do.
//
// Gather collects facts from every member: its status, its metrics twice, its clock and its certificates. Diagnose
// turns facts into findings. It consists of pure functions, one for each subject, so that every rule can be tested
// with invented facts; test/e2e/doctor injects the faults into real members. An Examiner collects the same facts
// inside a member, for the console: each member sends a SelfReport over the peer connections.
//
// A report names the cause and not its consequences (causes.go). A rule reports nothing rather than something wrong: a
// wrong advice costs an operator more than a missing one. Its command is a harmless first step. Thresholds are
// constants beside their rule.
//
// # Goroutines and limits
//
// Gather and Examine start a few goroutines for each member and wait for them. Options.Timeout or reportTimeout limits
// each request, and maxMetricsBytes the size of a member's metrics. Nothing is written to the cluster.
package doctor
