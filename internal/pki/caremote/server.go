package caremote

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/pinnedtls"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	workTime    = 10 * time.Second // how long one request may take
	changesMost = 500              // rows in one answer
	eventsMost  = 200              // audit records in one answer
)

// A Server is the side of the certificate authority.
type Server struct {
	db      store.DB
	ring    *keyring.Ring
	ca      *ca.CA
	audit   *audit.Log
	who     *Identity
	log     *slog.Logger
	methods map[string]method
}

// NewServer returns what answers for the authority.
func NewServer(db store.DB, ring *keyring.Ring, authority *ca.CA, record *audit.Log, who *Identity, log *slog.Logger) *Server {
	s := &Server{db: db, ring: ring, ca: authority, audit: record, who: who, log: log}
	s.methods = map[string]method{
		"issue":   typed(s.issue),
		"server":  typed(s.issueServer),
		"crl":     typed(s.crl),
		"ocsp":    typed(s.ocsp),
		"revoke":  typed(s.revoke),
		"forget":  typed(s.forget),
		"changes": typed(s.changes),
		"events":  typed(s.events),
		"order":   typed(s.ca.Carry),
	}
	return s
}

// TLS returns the configuration of the listener. Only who was paired gets through
// the handshake, or who says that it wants to be: then a code must follow.
func (s *Server) TLS() *tls.Config {
	base := &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{s.who.tls}, NextProtos: []string{"h2"},
		ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool(), SessionTicketsDisabled: true,
	}
	base.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c := base.Clone()
		c.GetConfigForClient = nil
		if hello.ServerName == pairingName {
			c.ClientAuth = tls.RequireAnyClientCert // it proves that it has its key; the code, that it is the one
			return c, nil
		}
		peers, err := s.peers(hello.Context())
		if err == nil {
			c.ClientCAs, err = pinnedtls.Trust(peers...)
		}
		return c, err
	}
	return base
}

func (s *Server) peers(ctx context.Context) (keys []ed25519.PublicKey, err error) {
	err = s.db.View(store.ForAll(ctx), func(tx *store.Tx) error {
		keys = nil
		rows, err := tx.QueryContext(ctx, `SELECT key FROM ca_peer ORDER BY paired_at`)
		if err != nil {
			return err
		}
		defer rows.Close()
		for rows.Next() {
			var key []byte
			if err := rows.Scan(&key); err != nil {
				return err
			}
			keys = append(keys, key)
		}
		return rows.Err()
	})
	if err != nil {
		return nil, fmt.Errorf("read who may ask: %w", err)
	}
	return keys, nil
}

// Handler returns what answers requests.
func (s *Server) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /pair", func(w http.ResponseWriter, r *http.Request) {
		body, err := read(r.Body)
		if err == nil {
			_, err = typed(func(ctx context.Context, in pairRequest) (struct{}, error) {
				return struct{}{}, s.pair(ctx, pinnedtls.Peer(r.TLS), in)
			})(r.Context(), body)
		}
		if err != nil {
			s.log.Warn("pairing with the certificate authority failed", "address", r.RemoteAddr, "err", err)
		} else {
			s.log.Info("paired", "peer", nameOf(pinnedtls.Peer(r.TLS)), "address", r.RemoteAddr)
		}
		answer(w, paired{s.ca.Mark()}, err)
	})
	mux.HandleFunc("POST /call/{method}", func(w http.ResponseWriter, r *http.Request) {
		out, err := s.call(r)
		if err != nil && (errs.CodeOf(err) == errs.Internal || errs.CodeOf(err) == errs.Unavailable) {
			s.log.Error("a request to the certificate authority failed", "method", r.PathValue("method"), "err", err)
		}
		answer(w, out, err)
	})
	return mux
}

func (s *Server) call(r *http.Request) (any, error) {
	ctx, cancel := context.WithTimeout(r.Context(), workTime)
	defer cancel()
	// The handshake may be long ago, or one of a pairing.
	if err := s.mayAsk(ctx, pinnedtls.Peer(r.TLS)); err != nil {
		return nil, err
	}
	m := s.methods[r.PathValue("method")]
	if m == nil {
		return nil, errs.E(errs.NotFound, "the certificate authority does not know %q; start the same version of KeepMQ on both sides", r.PathValue("method"))
	}
	body, err := read(r.Body)
	if err != nil {
		return nil, err
	}
	return m(ctx, body)
}

func (s *Server) mayAsk(ctx context.Context, key ed25519.PublicKey) error {
	peers, err := s.peers(ctx)
	if err != nil {
		return err
	}
	for _, p := range peers {
		if p.Equal(key) {
			return nil
		}
	}
	return errs.E(errs.Unauthenticated, "not paired with this certificate authority")
}

type issueRequest struct {
	ID        string         `json:"id"` // the same when it is asked again
	Principal auth.Principal `json:"principal"`
	CSR       []byte         `json:"csr"`
	TTL       time.Duration  `json:"ttl"`
	Actor     auth.Principal `json:"actor"`
	Address   string         `json:"address"`
	RequestID string         `json:"request_id"`
	published
}

// published is where others can ask about certificates, which each says of itself.
// Only the server knows it.
type published struct {
	At string `json:"published_at"`
}

// issued is a chain, the certificate first, and the change with which it is on the
// ledger.
type issued struct {
	Chain  [][]byte `json:"chain"`
	Change int64    `json:"change"`
}

func (s *Server) issue(ctx context.Context, r issueRequest) (issued, error) {
	csr, err := ca.ParseRequest(r.CSR)
	if err != nil {
		return issued{}, err
	}
	s.ca.PublishAt(r.At)
	if err := s.know(ctx, r.Principal.Org); err != nil {
		return issued{}, err
	}
	chain, err := s.ca.IssueOnce(ctx, r.ID, ca.Request{
		Principal: r.Principal, CSR: csr, TTL: r.TTL, Actor: r.Actor, Address: r.Address, RequestID: r.RequestID,
	})
	if err != nil {
		return issued{}, err
	}
	return s.issued(ctx, chain)
}

func (s *Server) issued(ctx context.Context, chain []*x509.Certificate) (issued, error) {
	_, newest, err := s.ca.Changes(ctx, 0, 0)
	out := issued{Change: newest}
	for _, c := range chain {
		out.Chain = append(out.Chain, c.Raw)
	}
	return out, err
}

type serverRequest struct {
	CSR   []byte   `json:"csr"`
	Hosts []string `json:"hosts"`
	IPs   []net.IP `json:"ips"`
	published
}

func (s *Server) issueServer(ctx context.Context, r serverRequest) (issued, error) {
	csr, err := ca.ParseRequest(r.CSR)
	if err != nil {
		return issued{}, err
	}
	s.ca.PublishAt(r.At)
	chain, err := s.ca.IssueServer(ctx, csr, r.Hosts, r.IPs)
	if err != nil {
		return issued{}, err
	}
	return s.issued(ctx, chain)
}

type statusRequest struct {
	Issuer string `json:"issuer"`
	OCSP   []byte `json:"ocsp,omitempty"`
	published
}

func (s *Server) crl(ctx context.Context, r statusRequest) (ca.CRL, error) {
	s.ca.PublishAt(r.At)
	return s.ca.CRL(ctx, r.Issuer)
}

func (s *Server) ocsp(ctx context.Context, r statusRequest) (ca.Status, error) {
	return s.ca.OCSP(ctx, r.Issuer, r.OCSP)
}

type revokeRequest struct {
	Serials map[string]int `json:"serials"` // with the reason
}

// revoke makes the authority know what was revoked. What it refuses to revoke it
// would refuse for ever, so that does not hold up the rest.
func (s *Server) revoke(ctx context.Context, r revokeRequest) (struct{}, error) {
	for serial, reason := range r.Serials {
		err := s.ca.RevokeSerial(ctx, serial, reason)
		switch errs.CodeOf(err) {
		case errs.Invalid, errs.Denied, errs.NotFound: // what it does not know is not good anyway
			s.log.Warn("a certificate that the server has revoked is not revoked here", "code", serial, "err", err)
		default:
			if err != nil {
				return struct{}{}, err
			}
		}
	}
	return struct{}{}, nil
}

type after struct {
	After int64 `json:"after"`
}

type changes struct {
	Changes []ca.Change `json:"changes"`
	Newest  int64       `json:"newest"`
}

func (s *Server) changes(ctx context.Context, r after) (out changes, err error) {
	out.Changes, out.Newest, err = s.ca.Changes(ctx, r.After, changesMost)
	return out, err
}

func (s *Server) events(ctx context.Context, r after) ([]audit.Record, error) {
	return s.audit.After(ctx, r.After, eventsMost)
}
