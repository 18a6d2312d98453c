// Package telemetry processes the values in events: parsing, the history
// with its time-series database, queries, imports and alarms.
package telemetry
