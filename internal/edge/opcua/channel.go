package opcua

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"
	"github.com/gopcua/opcua/uapolicy"

	"github.com/keepmq/keepmq/internal/edge/plan"
)

const (
	// tokenLifetime is how long the agent asks to use one set of keys.
	tokenLifetime = time.Hour
	// maxUnclaimed is how many answers may wait while the agent expects another one.
	maxUnclaimed = 4 * publishRequests
	// chunkOverhead is room in a chunk for headers, padding and the signature.
	chunkOverhead = 128
)

// A channel is a secure channel (Part 6, 6.7), for use by one goroutine.
//
// gopcua's own channel is not used. It decodes answers without bounds in a goroutine where
// a panic ends the agent, discards structures that it does not know, and expires keys by
// the server's clock.
type channel struct {
	*transport
	security   security
	asymmetric protection

	id        uint32
	token     token
	oldToken  token // a server may answer an earlier request with it
	renewAt   time.Time
	requestID uint32
	// The last sequence numbers in each direction.
	sent, received uint32

	partial   partialMessage
	unclaimed []response // answers to requests that nobody waits for, oldest first
	broken    bool       // the connection failed, so the server may still hold the session
}

// A token is a set of symmetric keys.
type token struct {
	id uint32
	protection
}

// A partialMessage is the chunks of an answer that have arrived so far.
type partialMessage struct {
	requestID uint32
	body      []byte
	tooLarge  bool
}

// A response is an answer whose header has been decoded.
type response struct {
	requestID uint32
	kind      uint32 // the ID of its encoding
	status    ua.StatusCode
	time      ticks
	arrived   time.Time
	body      *reader
}

// openChannel connects to a server.
func openChannel(ctx context.Context, source *plan.Source, s security) (*channel, error) {
	keys, err := s.asymmetric(s.policy)
	if err != nil {
		return nil, err
	}
	t, err := dial(ctx, source)
	if err != nil {
		return nil, err
	}
	c := &channel{transport: t, security: s, asymmetric: protection{keys: keys, encrypt: !s.none()}}
	// An answer with new keys may restart the sequence numbers. So one that was recorded on an
	// earlier channel must not fit a request on this one.
	c.requestID = rand.Uint32N(1 << 30)
	if err := c.requestToken(ctx, ua.SecurityTokenRequestTypeIssue); err != nil {
		t.close()
		return nil, err
	}
	return c, nil
}

// requestToken gets the first keys, or new ones.
func (c *channel) requestToken(ctx context.Context, kind ua.SecurityTokenRequestType) error {
	nonce, err := c.asymmetric.keys.MakeNonce()
	if err != nil {
		return err
	}
	request := &ua.OpenSecureChannelRequest{
		RequestType: kind, SecurityMode: c.security.mode, ClientNonce: nonce,
		RequestedLifetime: uint32(tokenLifetime.Milliseconds()),
	}
	body, err := c.encode(request, nil, c.timeout)
	if err != nil {
		return err
	}
	var own, thumbprint []byte
	if !c.security.none() {
		own, thumbprint = c.security.own.Raw, uapolicy.Thumbprint(c.security.server.Raw)
	}
	header := c.header("OPNF")
	header.WriteString(c.security.policy)
	header.WriteByteString(own)
	header.WriteByteString(thumbprint)
	if err := c.writeChunk(c.asymmetric, header.Bytes(), body); err != nil {
		return err
	}
	answer, err := c.await(ctx, c.requestID, id.OpenSecureChannelResponse_Encoding_DefaultBinary)
	if err != nil {
		// This is never a refusedError, because the channel is of no use without keys.
		return fmt.Errorf("no secure channel: %s", err.Error())
	}
	r := answer.body
	r.uint32() // version
	channelID, tokenID := r.uint32(), r.uint32()
	r.ticks() // when the token was created, by a clock that may be wrong
	lifetime := time.Duration(r.uint32()) * time.Millisecond
	serverNonce := r.bytes()
	if r.err != nil || len(serverNonce) < len(nonce) {
		return errMalformed
	}
	keys, err := uapolicy.Symmetric(c.security.policy, nonce, serverNonce)
	if err != nil {
		return err
	}
	if lifetime == 0 || lifetime > tokenLifetime {
		lifetime = tokenLifetime
	}
	c.id, c.oldToken = channelID, c.token
	c.token = token{tokenID, protection{keys: keys, encrypt: c.security.mode == ua.MessageSecurityModeSignAndEncrypt}}
	c.renewAt = time.Now().Add(lifetime * 3 / 4)
	return nil
}

// encode gives a request the next ID. The server may give up on it after hint, unless that is 0.
func (c *channel) encode(request ua.Request, session *ua.NodeID, hint time.Duration) ([]byte, error) {
	if session == nil {
		session = standardNode(0)
	}
	c.requestID = c.requestID%math.MaxUint32 + 1
	request.SetHeader(&ua.RequestHeader{
		AuthenticationToken: session, Timestamp: time.Now(), RequestHandle: c.requestID,
		TimeoutHint: uint32(hint.Milliseconds()),
	})
	body := ua.NewBuffer(nil)
	body.WriteStruct(ua.NewFourByteNodeID(0, ua.ServiceTypeID(request)))
	body.WriteStruct(request)
	return body.Bytes(), body.Error()
}

func (c *channel) header(kind string) *ua.Buffer {
	header := ua.NewBuffer([]byte(kind))
	header.WriteUint32(0) // the size
	header.WriteUint32(c.id)
	return header
}

// wrapsAfter is the sequence number after which counting may start over.
const wrapsAfter = math.MaxUint32 - 1024

func (c *channel) writeChunk(p protection, header, body []byte) error {
	if c.sent > wrapsAfter {
		c.sent = 0
	}
	c.sent++
	content := ua.NewBuffer(nil)
	content.WriteUint32(c.sent)
	content.WriteUint32(c.requestID)
	content.Write(body)
	chunk, err := p.seal(header, content.Bytes())
	if err != nil {
		return err
	}
	if err := c.write(chunk); err != nil {
		c.broken = true
		return err
	}
	return nil
}

// send sends a request, and returns its ID. It first renews the keys if they are due.
func (c *channel) send(ctx context.Context, request ua.Request, session *ua.NodeID, hint time.Duration) (uint32, error) {
	if time.Now().After(c.renewAt) {
		if err := c.requestToken(ctx, ua.SecurityTokenRequestTypeRenew); err != nil {
			return 0, err
		}
	}
	body, err := c.encode(request, session, hint)
	if err != nil {
		return 0, err
	}
	parts := slices.Collect(slices.Chunk(body, c.chunkSize-chunkOverhead))
	if c.messageSize != 0 && uint32(len(body)) > c.messageSize || c.maxChunks != 0 && uint32(len(parts)) > c.maxChunks {
		return 0, refusedError{ua.StatusBadRequestTooLarge}
	}
	for i, part := range parts {
		kind := "MSGC"
		if i == len(parts)-1 {
			kind = "MSGF"
		}
		header := c.header(kind)
		header.WriteUint32(c.token.id)
		if err := c.writeChunk(c.token.protection, header.Bytes(), part); err != nil {
			return 0, err
		}
	}
	return c.requestID, nil
}

// await waits for the answer to a request, which must be of the given kind.
func (c *channel) await(ctx context.Context, requestID, kind uint32) (response, error) {
	expired := time.After(c.timeout)
	for {
		answer, err := c.receive(ctx, expired)
		if err != nil {
			c.broken = ctx.Err() == nil
			return response{}, err
		}
		if answer.requestID == requestID {
			return answer, answer.check(kind)
		}
		if len(c.unclaimed) == maxUnclaimed {
			return response{}, errors.New("the server answers requests that were not made")
		}
		c.unclaimed = append(c.unclaimed, answer)
	}
}

func (r response) check(kind uint32) error {
	if err := serviceError(r.status); err != nil {
		return err
	}
	if r.kind != kind {
		return errMalformed
	}
	return nil
}

// idle waits until there is an unclaimed answer, or until a deadline.
func (c *channel) idle(ctx context.Context, deadline time.Time) error {
	if len(c.unclaimed) > 0 {
		return nil
	}
	answer, err := c.receive(ctx, time.After(time.Until(deadline)))
	if errors.Is(err, errNoAnswer) {
		return nil
	}
	if err != nil {
		c.broken = ctx.Err() == nil
		return err
	}
	c.unclaimed = append(c.unclaimed, answer)
	return nil
}

// receive returns the next complete answer.
func (c *channel) receive(ctx context.Context, expired <-chan time.Time) (response, error) {
	for {
		f, err := c.next(ctx, expired)
		if err != nil {
			return response{}, err
		}
		answer, complete, err := c.assemble(f)
		if err != nil || complete {
			return answer, err
		}
	}
}

// assemble adds a frame to the answer that is arriving.
func (c *channel) assemble(f frame) (answer response, complete bool, err error) {
	requestID, part, err := c.verify(f.data)
	if err != nil {
		return response{}, false, err
	}
	m := &c.partial
	if m.requestID != 0 && m.requestID != requestID {
		return response{}, false, errMalformed
	}
	m.requestID = requestID
	if m.tooLarge || len(m.body)+len(part) > maxMessage {
		m.body, m.tooLarge = nil, true
	} else {
		m.body = append(m.body, part...)
	}
	const more, aborted = 'C', 'A'
	if f.data[3] == more {
		return response{}, false, nil
	}
	answer = response{requestID: requestID, arrived: f.arrived, body: &reader{rest: m.body}}
	switch {
	case f.data[3] == aborted:
		answer.status = (&reader{rest: part}).status()
	case m.tooLarge:
		answer.status = ua.StatusBadResponseTooLarge
	default:
		answer.decodeHeader()
	}
	c.partial = partialMessage{}
	return answer, true, answer.body.err
}

func (r *response) decodeHeader() {
	r.kind = standardID(r.body.nodeID())
	r.time = r.body.ticks()
	r.body.uint32() // the request's handle
	r.status = r.body.status()
	r.body.skipDiagnostics()
	r.body.skipStrings()
	r.body.extension()
}

// verify checks that a chunk is the server's and not a replay, and returns its content.
func (c *channel) verify(chunk []byte) (requestID uint32, part []byte, err error) {
	r := &reader{rest: chunk[frameHeader:]}
	r.uint32() // the channel's ID, which the signature covers
	var p protection
	opening := string(chunk[:3]) == "OPN"
	switch {
	case opening:
		// The policy and certificate that the chunk names do not count: only the pinned key does.
		r.bytes()
		r.bytes()
		r.bytes()
		p = c.asymmetric
	case string(chunk[:3]) == "MSG":
		p = c.keysOf(r.uint32())
	default:
		return 0, nil, errHungUp
	}
	if r.err != nil || p.keys == nil {
		return 0, nil, errMalformed
	}
	content, err := p.unseal(chunk, len(chunk)-len(r.rest))
	if err != nil {
		return 0, nil, err
	}
	r = &reader{rest: content}
	number, requestID := r.uint32(), r.uint32()
	wrapped := c.received > wrapsAfter && number < 1024
	awaited := opening && requestID == c.requestID
	if !c.security.none() && !awaited && number <= c.received && !wrapped {
		return 0, nil, errors.New("a message arrived twice or out of order")
	}
	c.received = number
	return requestID, r.rest, r.err
}

// keysOf returns the keys of a token, or none if the token is not valid.
func (c *channel) keysOf(tokenID uint32) protection {
	switch {
	case tokenID == c.token.id || c.security.none():
		return c.token.protection
	case tokenID == c.oldToken.id:
		return c.oldToken.protection
	}
	return protection{}
}

// close tells the server that the channel ends, and disconnects.
func (c *channel) close() {
	body, err := c.encode(&ua.CloseSecureChannelRequest{}, nil, 0)
	if err == nil && !c.broken {
		header := c.header("CLOF")
		header.WriteUint32(c.token.id)
		_ = c.writeChunk(c.token.protection, header.Bytes(), body) // a courtesy
	}
	c.transport.close()
}
