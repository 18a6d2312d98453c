package opcua

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"
)

// sessionTimeout is how long a server should keep a session without hearing from the agent.
const sessionTimeout = time.Minute

// A session is an OPC UA session, for use by one goroutine. It can outlive its channel.
type session struct {
	channel *channel
	token   *ua.NodeID // authenticates requests
	nonce   []byte     // the server's last challenge
	chain   []byte     // the server's certificate, as it sent it for this session
	clock   clock

	namespaces []string
	// How many nodes one request may name.
	perRead, perMonitor int
}

// openSession signs in. The caller must close the session, because a PLC has few.
func openSession(ctx context.Context, c credentials) (*session, error) {
	s := &session{perRead: perRequest, perMonitor: perRequest}
	err := s.open(ctx, c)
	if err == nil {
		return s, nil
	}
	if s.channel != nil {
		s.close()
	}
	advice := ""
	if refusal(err) == ua.StatusBadTooManySessions {
		advice = "; disconnect another client, or allow more sessions"
	} else if !c.security.none() {
		advice = "; check the user, and that the server trusts opcua.der from the agent's folder"
	}
	return nil, fmt.Errorf("cannot open a session: %w%s", err, advice)
}

func (s *session) open(ctx context.Context, c credentials) error {
	channel, err := openChannel(ctx, c.source, c.security)
	if err != nil {
		return err
	}
	s.channel = channel
	if err := s.create(ctx, c); err != nil {
		return err
	}
	if err := s.activate(ctx, c); err != nil {
		return err
	}
	return s.readLimits(ctx)
}

func (s *session) create(ctx context.Context, c credentials) error {
	request := &ua.CreateSessionRequest{
		ClientDescription: &ua.ApplicationDescription{
			ApplicationURI: "urn:keepmq:edge", ProductURI: "urn:keepmq",
			ApplicationName: ua.NewLocalizedText("KeepMQ edge agent"), ApplicationType: ua.ApplicationTypeClient,
		},
		EndpointURL:             c.source.Address,
		SessionName:             "KeepMQ " + c.source.Name + " " + rand.Text()[:8],
		ClientNonce:             make([]byte, 32),
		RequestedSessionTimeout: float64(sessionTimeout.Milliseconds()),
		MaxResponseMessageSize:  maxMessage,
	}
	rand.Read(request.ClientNonce)
	if own := c.security.own; own != nil {
		request.ClientCertificate = own.Raw
		if len(own.URIs) > 0 {
			request.ClientDescription.ApplicationURI = own.URIs[0].String()
		}
	}
	r, err := s.call(ctx, request, id.CreateSessionResponse_Encoding_DefaultBinary)
	if err != nil {
		return err
	}
	r.nodeID() // the session's public ID
	s.token = r.nodeID()
	r.milliseconds() // its timeout
	s.nonce, s.chain = r.bytes(), r.bytes()
	r.endpoints()
	r.array(maxEndpoints, func() { // software certificates and their signatures
		r.bytes()
		r.bytes()
	})
	r.bytes() // the signature's algorithm
	signature := r.bytes()
	if r.err != nil {
		return r.err
	}
	signed := slices.Concat(request.ClientCertificate, request.ClientNonce)
	if err := s.channel.asymmetric.keys.VerifySignature(signed, signature); err != nil {
		return errNotAuthentic
	}
	return nil
}

// activate signs in, and binds the session to its current channel.
func (s *session) activate(ctx context.Context, c credentials) error {
	if c.security.none() {
		return s.activateFor(ctx, c, nil)
	}
	// The standard has the client sign the server's own certificate (Part 4, 5.6.3.2). Some
	// servers that send a chain expect a signature of all of it.
	err := s.activateFor(ctx, c, c.security.server.Raw)
	status := refusal(err)
	badSignature := status == ua.StatusBadApplicationSignatureInvalid || status == ua.StatusBadSecurityChecksFailed
	if badSignature && len(s.chain) > len(c.security.server.Raw) {
		return s.activateFor(ctx, c, s.chain)
	}
	return err
}

func (s *session) activateFor(ctx context.Context, c credentials, certificate []byte) error {
	keys := s.channel.asymmetric.keys
	signature, err := keys.Signature(slices.Concat(certificate, s.nonce))
	if err != nil {
		return err
	}
	user, err := c.userToken(s.nonce)
	if err != nil {
		return err
	}
	r, err := s.call(ctx, &ua.ActivateSessionRequest{
		ClientSignature:    &ua.SignatureData{Algorithm: keys.SignatureURI(), Signature: signature},
		LocaleIDs:          []string{"en-us"},
		UserIdentityToken:  ua.NewExtensionObject(user),
		UserTokenSignature: &ua.SignatureData{},
	}, id.ActivateSessionResponse_Encoding_DefaultBinary)
	if err != nil {
		return err
	}
	s.nonce = r.bytes()
	return r.err
}

// userToken encrypts the password for the server.
func (c credentials) userToken(nonce []byte) (any, error) {
	if c.login.kind == ua.UserTokenTypeAnonymous {
		return &ua.AnonymousIdentityToken{PolicyID: c.login.id}, nil
	}
	token := &ua.UserNameIdentityToken{PolicyID: c.login.id, UserName: c.source.Username, Password: []byte(c.password.Reveal())}
	if c.login.policy == ua.SecurityPolicyURINone {
		return token, nil // the channel is encrypted
	}
	keys, err := c.security.asymmetric(c.login.policy)
	if err != nil {
		return nil, err
	}
	size := binary.LittleEndian.AppendUint32(nil, uint32(len(token.Password)+len(nonce)))
	token.EncryptionAlgorithm = keys.EncryptionURI()
	token.Password, err = keys.Encrypt(slices.Concat(size, token.Password, nonce))
	return token, err
}

// resumable reports whether the session can safely be asked for on a new channel. Without
// security only its token identifies it, and a server that numbers its tokens may have given
// the same one to another client after a restart.
func (s *session) resumable() bool {
	return !s.channel.security.none() || s.token.Type() == ua.NodeIDTypeByteString || s.token.Type() == ua.NodeIDTypeGUID
}

// resume moves the session to a new channel. It closes the channel if that fails.
func (s *session) resume(ctx context.Context, c credentials, channel *channel) error {
	s.channel = channel
	err := s.activate(ctx, c)
	if err != nil {
		channel.close()
	}
	return err
}

// close ends the session and its subscriptions, if the server can be reached.
func (s *session) close() {
	if s.token != nil {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		s.channel.unclaimed = nil
		// If this fails, the session ends after sessionTimeout.
		_, _ = s.call(ctx, &ua.CloseSessionRequest{DeleteSubscriptions: true}, id.CloseSessionResponse_Encoding_DefaultBinary)
	}
	s.channel.close()
}

// call sends a request, and returns the body of its answer, which must be of the given kind.
func (s *session) call(ctx context.Context, request ua.Request, kind uint32) (*reader, error) {
	sent := time.Now()
	requestID, err := s.channel.send(ctx, request, s.token, s.channel.timeout)
	if err != nil {
		return nil, err
	}
	answer, err := s.channel.await(ctx, requestID, kind)
	if err != nil {
		return nil, err
	}
	s.clock.observe(answer.time, sent, answer.arrived)
	return answer.body, nil
}
