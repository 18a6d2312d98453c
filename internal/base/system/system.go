// Package system has the server's system calls that Windows lacks.
//
// The command line and the server are one program, so the server's code must compile for
// Windows. It never runs there, and every function here fails with errors.ErrUnsupported.
package system

// A Resource is something of which a process may use only so much.
type Resource int

// The resources that Limit knows.
const (
	OpenFiles    Resource = iota
	DataBytes             // the heap and other private memory
	AddressBytes          // all virtual memory
)
