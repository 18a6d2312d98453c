// Package telemetry holds what becomes of the values in events: parsing them, the history
// with its time-series database, queries, imports and alarms.
package telemetry
