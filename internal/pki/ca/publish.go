package ca

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// addresses are where others learn of an authority, and of what it has revoked.
type addresses struct{ cert, crl, delta, ocsp string }

// PublishAt has the certificates that are issued from now on say where others can
// ask for their status: below url. Empty: nowhere.
func (c *CA) PublishAt(url string) {
	url = strings.TrimSuffix(url, "/")
	c.public.url.Store(&url)
}

// PublishedAt returns what PublishAt was told.
func (c *CA) PublishedAt() string {
	if url := c.public.url.Load(); url != nil {
		return *url
	}
	return ""
}

// addresses returns where an authority is published, or nil.
func (c *CA) addresses(authority *x509.Certificate) *addresses {
	url := c.public.url.Load()
	if url == nil || *url == "" {
		return nil
	}
	at := *url + "/" + hexSerial(authority.SerialNumber)
	return &addresses{cert: at + "/cert", crl: at + "/crl", delta: at + "/delta", ocsp: at + "/ocsp"}
}

// tell writes into a certificate where its issuer is published.
func (a *addresses) tell(tbs *x509.Certificate) {
	if a == nil {
		return
	}
	tbs.CRLDistributionPoints = []string{a.crl}
	tbs.OCSPServer = []string{a.ocsp}
	tbs.IssuingCertificateURL = []string{a.cert}
}

// distributionPoint writes an extension that names one URL (RFC 5280, section 4.2.1.13).
func distributionPoint(id asn1.ObjectIdentifier, url string) (pkix.Extension, error) {
	type name struct {
		Full []asn1.RawValue `asn1:"tag:0"`
	}
	type point struct {
		Name name `asn1:"tag:0"`
	}
	value, err := asn1.Marshal([]point{{name{[]asn1.RawValue{{Class: asn1.ClassContextSpecific, Tag: 6, Bytes: []byte(url)}}}}})
	return pkix.Extension{Id: id, Value: value}, err
}

// public is what is remembered of what everybody may know. Its zero value is ready.
type public struct {
	url     atomic.Pointer[string] // where others can ask; nil or empty: nowhere
	changes atomic.Uint64          // counts revocations, after they were committed

	lists      memory[crls] // by the serial number of the authority
	responders memory[responder]
	statuses   memory[status]

	signing turns // one at a time: strangers ask, and must not have all the machine
	asking  atomic.Int64
}

// turns lets one in at a time.
type turns struct {
	once sync.Once // guards the making of the field below
	turn chan struct{}
}

// take waits for a turn, and returns what ends it.
func (t *turns) take(ctx context.Context) (func(), error) {
	t.once.Do(func() { t.turn = make(chan struct{}, 1) })
	select {
	case t.turn <- struct{}{}:
		return func() { <-t.turn }, nil
	case <-ctx.Done():
		return nil, errs.Wrap(errs.Exhausted, ctx.Err(), "the server is busy; try again")
	}
}

// maxMemory is how many things a memory has: of statuses, some 15 MB.
const maxMemory = 10_000

// memory remembers things by a name. What is one too many takes the place of any
// other.
type memory[T any] struct {
	mu sync.Mutex // guards the field below
	of map[string]T
}

func (m *memory[T]) get(name string) (T, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t, ok := m.of[name]
	return t, ok
}

func (m *memory[T]) put(name string, t T) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, ok := m.of[name]; !ok && len(m.of) >= maxMemory {
		for victim := range m.of {
			delete(m.of, victim)
			break
		}
	}
	if m.of == nil {
		m.of = map[string]T{}
	}
	m.of[name] = t
}
