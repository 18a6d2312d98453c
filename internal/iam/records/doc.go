// Package records defines the stored rows that several parts of the registry read, with
// their validation and queries. It keeps no state and checks no permissions.
package records
