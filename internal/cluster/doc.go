// Package cluster joins several nodes into one installation.
//
// The data is divided into Raft groups (package group), each with replicas on some of the
// storing nodes (package placement). Group 0 is the control group; the others hold messages
// or history. Brokers are members without replicas. This package knows the
// members, connects them with mutual TLS, decides who leads what, and routes streams
// to a group's leader. What a leader does is up to Config.Lead.
//
// The packages below it implement all communication between KeepMQ's own processes: Raft, calls,
// streams, and the message store as other processes see it.
package cluster
