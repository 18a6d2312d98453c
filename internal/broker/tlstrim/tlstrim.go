// Package tlstrim frees what crypto/tls keeps of a finished server handshake: the client's
// parsed certificates and the buffers they arrived in, about 15 KiB for each connection.
// It also lets connections share a read buffer.
//
// crypto/tls has no API for this, so the package writes to private fields. It finds them by
// name and type and touches no key, counter or unread byte. If a Go release changes them, it
// does nothing, and its test fails.
package tlstrim

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"reflect"
	"unsafe"
)

// field returns a function that finds a private field of S, or nil if S has no such field.
func field[S, F any](name string) func(*S) *F {
	f, ok := reflect.TypeFor[S]().FieldByName(name)
	if !ok || len(f.Index) != 1 || f.Type != reflect.TypeFor[F]() {
		return nil
	}
	return func(s *S) *F { return (*F)(unsafe.Add(unsafe.Pointer(s), f.Offset)) }
}

var (
	chain       = field[tls.Conn, []*x509.Certificate]("peerCertificates")
	handshake   = field[tls.Conn, bytes.Buffer]("hand")
	records     = field[tls.Conn, bytes.Buffer]("rawInput")
	plaintext   = field[tls.Conn, bytes.Reader]("input") // points into records
	ticketChain = field[tls.SessionState, []*x509.Certificate]("peerCertificates")

	known = chain != nil && handshake != nil && records != nil && plaintext != nil && ticketChain != nil
)

// Conn drops the client's certificates and the read buffers that are empty. Only the
// goroutine that reads c may call it, after the handshake, and nobody may call
// c.ConnectionState meanwhile. Writers are not affected.
func Conn(c *tls.Conn) {
	if !known {
		return
	}
	*chain(c) = nil
	if b := handshake(c); b.Len() == 0 {
		*b = bytes.Buffer{}
	}
	Reclaim(c, new(bytes.Buffer))
}

// lentSize has room for the largest record.
const lentSize = 18 << 10

// Lend moves spare into a connection that has no read buffer. Only its reader may call it.
func Lend(c *tls.Conn, spare *bytes.Buffer) {
	if known && records(c).Cap() == 0 {
		spare.Reset()
		spare.Grow(lentSize)
		*records(c), *spare = *spare, bytes.Buffer{}
	}
}

// Reclaim moves the read buffer of c to spare, unless it holds unread bytes. Only the reader
// may call it.
func Reclaim(c *tls.Conn, spare *bytes.Buffer) {
	if known && records(c).Len() == 0 && plaintext(c).Len() == 0 {
		*spare, *records(c), *plaintext(c) = *records(c), bytes.Buffer{}, bytes.Reader{}
	}
}

// Ticket leaves only the client's own certificate in a session that is about to be sealed.
// It is for servers that ignore the rest of the chain.
func Ticket(s *tls.SessionState) {
	if known && len(*ticketChain(s)) > 1 {
		*ticketChain(s) = (*ticketChain(s))[:1]
	}
}
