// Package edge holds the agent that reads machines in plants, with its drivers, and the hub
// that manages such agents from the server.
//
// Everything but hub, template and registermap may be linked into the program keepmq-edge,
// and so must stay small and must not import the server.
package edge
