// Package operations holds the operator's services, which span all areas: backups, keys, export and import,
// erasure, usage, and the inspection of brokers and queues.
//
// Most of them learn about a feature from its declaration in package catalog, so a new feature needs no code here.
package operations
