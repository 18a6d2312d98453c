package cluster

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/crypto/argon2"
	"golang.org/x/time/rate"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/pinnedtls"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
)

const (
	// seedName is the TLS server name of a connection that the shared secret authenticates.
	seedName = "seed.keepmq.internal"
	// brokerSeedName is the same for the secret of brokers.
	brokerSeedName = "broker-seed.keepmq.internal"

	// The keys of the configuration that name those secrets.
	seedSecretKey   = "cluster.secret_file"
	brokerSecretKey = "cluster.broker_secret_file"

	minSecret         = 32 // characters
	minSecretAlphabet = 10 // different characters

	// repeatWarning is how often a lasting problem with the seeds is logged.
	repeatWarning = 30 * time.Second
)

// Seeds are the addresses at which nodes look for their cluster, and the secret by which they
// recognise each other. Members know each other by their own keys and do not need the secret.
type Seeds struct {
	addresses []string // sorted, in lower case
	key       ed25519.PublicKey
	tls       *tls.Config // for both ends
}

// NewSeeds derives a key from the shared secret. Both ends of a connection must prove that they
// hold it. In TLS 1.3 the server does so first, so a caller sends nothing that depends on the
// secret to a stranger at a seed's address.
func NewSeeds(addresses []string, shared secret.String) (*Seeds, error) {
	return deriveSeeds(addresses, shared, seedName)
}

// NewBrokerSeeds is NewSeeds for a second secret, which admits only brokers.
func NewBrokerSeeds(addresses []string, shared secret.String) (*Seeds, error) {
	return deriveSeeds(addresses, shared, brokerSeedName)
}

func deriveSeeds(addresses []string, shared secret.String, name string) (*Seeds, error) {
	if err := checkSecret(shared); err != nil {
		return nil, err
	}
	// Any caller sees the public key. Argon2id makes it costly to test guesses against it.
	key := ed25519.NewKeyFromSeed(argon2.IDKey([]byte(shared.Reveal()), []byte("keepmq cluster seeds 1"), 2, 19<<10, 1, ed25519.SeedSize))
	s := &Seeds{key: key.Public().(ed25519.PublicKey)}
	for _, address := range addresses {
		s.addresses = append(s.addresses, strings.ToLower(address))
	}
	slices.Sort(s.addresses)
	cert, err := pinnedtls.Certificate(key, name)
	if err != nil {
		return nil, err
	}
	trusted, err := pinnedtls.Trust(s.key)
	if err != nil {
		return nil, err
	}
	s.tls = &tls.Config{
		MinVersion:             tls.VersionTLS13,
		Certificates:           []tls.Certificate{cert},
		ServerName:             name,
		RootCAs:                trusted,
		ClientCAs:              trusted,
		ClientAuth:             tls.RequireAndVerifyClientCert,
		SessionTicketsDisabled: true,
	}
	return s, nil
}

func checkSecret(shared secret.String) error {
	characters := []rune(shared.Reveal())
	length := len(characters)
	slices.Sort(characters)
	if length < minSecret || len(slices.Compact(characters)) < minSecretAlphabet {
		return errs.E(errs.Invalid, "the secret must have at least %d random characters, %d of them different; make one with: openssl rand -hex 32",
			minSecret, minSecretAlphabet)
	}
	return nil
}

// The possible contents of a seed's data folder. The values cross the network.
const (
	holdsNothing = "nothing"
	holdsServer  = "server" // the data of a single server
	holdsMember  = "member"
)

// A seedRequest asks for a seedState or, with Join, for an admission.
type seedRequest struct {
	Join *application
}

// A seedState is a node's description of itself for callers that know the secret.
type seedState struct {
	Holds        string
	Process      string            // random, so that a node recognises itself under any name
	Seeds        []string          // its own list
	Installation string            // of a member: see roster.installation
	Key          ed25519.PublicKey // of a member
}

// A seedAnswer is the result of asking one seed.
type seedAnswer struct {
	seedState
	address string
	err     error
}

// survey asks the nodes at these addresses at once. The answers are in the same order.
func (s *Seeds) survey(ctx context.Context, addresses []string) []seedAnswer {
	answers := make([]seedAnswer, len(addresses))
	var asking sync.WaitGroup
	for i, address := range addresses {
		asking.Go(func() {
			state, err := s.ask(ctx, address)
			answers[i] = seedAnswer{state, address, err}
		})
	}
	asking.Wait()
	return answers
}

func (s *Seeds) ask(ctx context.Context, address string) (seedState, error) {
	ctx, cancel := context.WithTimeout(ctx, helloTimeout)
	defer cancel()
	return callSeed[seedState](ctx, s, address, seedRequest{})
}

func callSeed[Out any](ctx context.Context, s *Seeds, address string, request seedRequest) (out Out, err error) {
	raw, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return out, explainSeedError(ctx, err)
	}
	nc := conn{tls.Client(raw, s.tls)}
	defer nc.Close()
	defer closeWith(ctx, nc)()
	out, err = exchange[Out](nc, request)
	if err != nil {
		return out, explainSeedError(ctx, err)
	}
	return out, nil
}

var (
	errOtherSecret = errors.New("it has another secret; give all nodes the same cluster.secret_file")
	errNoSeeds     = errors.New("it has no cluster.seeds, or runs an older release")
)

// explainSeedError rewords the usual failures, so that their text is the same at each attempt.
func explainSeedError(ctx context.Context, err error) error {
	var untrusted *tls.CertificateVerificationError
	switch {
	case errors.As(err, &untrusted):
		names := untrusted.UnverifiedCertificates[0].DNSNames
		if slices.Contains(names, seedName) || slices.Contains(names, brokerSeedName) {
			return errOtherSecret
		}
		if slices.Contains(names, tlsName) {
			return errNoSeeds
		}
		return errors.New("this is not the cluster port of a KeepMQ node")
	case errors.As(err, new(*net.DNSError)):
		return errors.New("its name does not resolve")
	case errors.Is(err, syscall.ECONNREFUSED):
		return errors.New("nothing listens there")
	case ctx.Err() != nil:
		return errSilent
	}
	return errs.While("the connection failed", withoutAddresses(err))
}

func withoutAddresses(err error) error {
	var op *net.OpError
	if errors.As(err, &op) {
		return op.Err
	}
	return err
}

// A seedPort answers the connections to the cluster port that ask for seedName or brokerSeedName.
type seedPort struct {
	seeds *Seeds // nil: this node has none
	log   *slog.Logger
	state func() seedState
	admit func(application) admission

	secretKey string // for the log
	refusals  rate.Sometimes
}

func newSeedPort(seeds *Seeds, log *slog.Logger, state func() seedState, admit func(application) admission) *seedPort {
	return &seedPort{seeds: seeds, log: log, state: state, admit: admit, secretKey: seedSecretKey, refusals: rate.Sometimes{Interval: repeatWarning}}
}

// configFor implements tls.Config.GetConfigForClient.
func (p *seedPort) configFor(h *tls.ClientHelloInfo) (*tls.Config, error) {
	if p.seeds != nil && h.ServerName == p.seeds.tls.ServerName {
		return p.seeds.tls, nil
	}
	return nil, nil //nolint:nilnil // the listener's own configuration applies
}

// serve answers one request. handshake is the result of nc's handshake.
func (p *seedPort) serve(nc conn, handshake error) {
	if handshake != nil {
		p.logRefusal(nc.RemoteAddr(), handshake)
		return
	}
	if p.seeds == nil || !p.seeds.key.Equal(pinnedtls.Peer(new(nc.ConnectionState()))) {
		return
	}
	request, err := readValue[seedRequest](nc)
	if err != nil {
		return
	}
	if request.Join == nil {
		_ = writeValue(nc, p.state()) // the caller asks again
		return
	}
	_ = nc.SetDeadline(time.Now().Add(joinTimeout))
	_ = writeValue(nc, p.admit(*request.Join)) // the caller asks again
}

// logRefusal logs a handshake in which one side did not accept the other's certificate.
func (p *seedPort) logRefusal(from net.Addr, err error) {
	var alert *net.OpError
	rejected := errors.As(err, &alert) && alert.Op == "remote error"
	if !rejected && !errors.As(err, new(*tls.CertificateVerificationError)) {
		return
	}
	message := "refused a node with another secret; give all nodes the same " + p.secretKey
	if p.seeds == nil {
		message = "refused a node that has this one as a seed; set cluster.seeds and " + p.secretKey + " here too"
	}
	p.refusals.Do(func() { p.log.Warn(message, "from", from.String()) })
}

// refusal is the answer to an application that failed.
func refusal(err error) admission {
	message := errs.Message(err)
	if message == "" {
		message = "the cluster could not admit this node; see its log"
	}
	return admission{Error: rpc.ErrorOf(errs.E(errs.CodeOf(err), "%s", message))}
}

func (a seedAnswer) failure() error { return fmt.Errorf("seed %s: %w", a.address, a.err) }

func (s *Seeds) apply(ctx context.Context, seed string, app application) (admission, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	a, err := callSeed[admission](ctx, s, seed, seedRequest{Join: &app})
	if err != nil {
		return a, err
	}
	return a, a.Error.Err()
}
