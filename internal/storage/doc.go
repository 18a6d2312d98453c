// Package storage holds what keeps data on disk: the SQL store, the message store (engine),
// the audit log, the keys that seal data, and the handling of corruption and of full disks.
package storage
