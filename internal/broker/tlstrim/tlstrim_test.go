package tlstrim

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// Trimming after every read loses no byte, and a trimmed ticket resumes as the same client.
func TestTrimmedConnectionsWork(t *testing.T) {
	if !known {
		t.Fatal("crypto/tls has changed its private fields")
	}
	lender := httptest.NewTLSServer(nil) // for its certificate
	lender.Close()
	cert, roots := lender.TLS.Certificates[0], x509.NewCertPool()
	roots.AddCert(lender.Certificate())
	cert.Certificate = slices.Repeat(cert.Certificate, 3)
	want := bytes.Repeat([]byte("0123456789"), 5000)
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		ours := &tls.Config{MinVersion: version, MaxVersion: version, Certificates: []tls.Certificate{cert}, ClientAuth: tls.RequestClientCert}
		ours.WrapSession = func(c tls.ConnectionState, s *tls.SessionState) ([]byte, error) {
			Ticket(s)
			return ours.EncryptTicket(c, s)
		}
		theirs := &tls.Config{RootCAs: roots, ServerName: "example.com", Certificates: ours.Certificates, ClientSessionCache: tls.NewLRUClientSessionCache(1)}
		l, err := tls.Listen("tcp", "127.0.0.1:0", ours)
		require.OK(t, err)
		for _, certificates := range []int{3, 1} {
			var sender sync.WaitGroup
			sender.Go(func() {
				if c, err := tls.Dial("tcp", l.Addr().String(), theirs); err == nil {
					_, _ = c.Write(want)
					_ = c.CloseWrite()
					_, _ = io.Copy(io.Discard, c) // takes the ticket
					c.Close()
				}
			})
			nc, err := l.Accept()
			require.OK(t, err)
			c := nc.(*tls.Conn)
			err = c.Handshake()
			if len(c.ConnectionState().PeerCertificates) != certificates {
				t.Errorf("version %x: want %d certificates: %v", version, certificates, err)
			}
			var got, spare bytes.Buffer
			for err == nil {
				Conn(c)
				Lend(c, &spare)
				_, err = io.CopyN(&got, c, 7)
				Reclaim(c, &spare)
				spare.Reset()
				clear(spare.Bytes()[:spare.Cap()]) // as another connection would overwrite it
			}
			Conn(c)
			if !bytes.Equal(got.Bytes(), want) || records(c).Cap()+handshake(c).Cap()+len(*chain(c)) != 0 {
				t.Errorf("version %x: read %d bytes, %v; buffers of %d and %d", version, got.Len(), err, records(c).Cap(), handshake(c).Cap())
			}
			c.Close()
			sender.Wait()
		}
		l.Close()
	}
}
