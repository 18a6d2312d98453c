// Package server holds the process: its configuration, its parts and their health. Package node opens the stores and the ports
// for each way of running KeepMQ, and has package services build the rest.
//
// The rules of a feature do not belong here: they live in the feature's own area.
package server
