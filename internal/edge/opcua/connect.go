// Package opcua subscribes to the variables of OPC UA servers, and browses for them.
// It never writes. It trusts a server by the fingerprint of its certificate.
package opcua

import (
	"cmp"
	"context"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	gopcua "github.com/gopcua/opcua"
	"github.com/gopcua/opcua/ua"

	"github.com/keepmq/keepmq/internal/edge/plan"
	"github.com/keepmq/keepmq/internal/secret"
)

// A Server is an OPC UA server, and how to sign in to it.
type Server struct {
	Source   plan.Source
	Password secret.String
	// Identity returns the agent's application certificate, which has an RSA key.
	Identity func() (tls.Certificate, error)
}

var modes = map[string]ua.MessageSecurityMode{
	"none": ua.MessageSecurityModeNone, "sign": ua.MessageSecurityModeSign, "encrypt": ua.MessageSecurityModeSignAndEncrypt,
}

// policies leaves out the deprecated ones, which rest on SHA-1.
var policies = []string{ua.SecurityPolicyURIBasic256Sha256, ua.SecurityPolicyURIAes128Sha256RsaOaep, ua.SecurityPolicyURIAes256Sha256RsaPss}

func (s *Server) options() []gopcua.Option {
	return []gopcua.Option{gopcua.AutoReconnect(false), gopcua.DialTimeout(s.Source.Timeout), gopcua.RequestTimeout(s.Source.Timeout),
		gopcua.ApplicationName("KeepMQ edge agent"), gopcua.SessionTimeout(time.Minute)}
}

// endpoints returns an endpoint for each value of the key "security" that the server offers.
func (s *Server) endpoints(ctx context.Context) (map[string]*ua.EndpointDescription, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Source.Timeout)
	defer cancel()
	all, err := gopcua.GetEndpoints(ctx, s.Source.Address, s.options()...)
	if err != nil {
		return nil, fmt.Errorf("cannot connect: %w", err)
	}
	offered := map[string]*ua.EndpointDescription{}
	for name, mode := range modes {
		for _, e := range all {
			if e.SecurityMode == mode && offered[name] == nil && (name == "none" || slices.Contains(policies, e.SecurityPolicyURI)) {
				offered[name] = e
			}
		}
	}
	return offered, nil
}

func fingerprint(e *ua.EndpointDescription) string {
	return fmt.Sprintf("%x", sha256.Sum256(e.ServerCertificate))
}

func (s *Server) connect(ctx context.Context, offered map[string]*ua.EndpointDescription) (*gopcua.Client, error) {
	e := offered[s.Source.Security]
	if e == nil {
		return nil, fmt.Errorf("the server does not offer security %s; it offers %v", s.Source.Security, slices.Sorted(maps.Keys(offered)))
	}
	options, kind, advice := s.options(), ua.UserTokenTypeAnonymous, ""
	if s.Source.Security != "none" {
		if got := fingerprint(e); got != s.Source.Fingerprint {
			return nil, fmt.Errorf("the server's certificate has another fingerprint, %s; if you replaced it, update the configuration", got)
		}
		own, err := s.Identity()
		if err != nil {
			return nil, err
		}
		key, ok := own.PrivateKey.(*rsa.PrivateKey)
		if !ok {
			return nil, errors.New("opcua.pem in the agent's folder needs an RSA key")
		}
		options = append(options, gopcua.Certificate(own.Certificate[0]), gopcua.PrivateKey(key))
		advice = "; check the user, and that the server trusts opcua.der from the agent's folder"
	}
	if s.Source.Username != "" {
		// With security "sign", only the token's own policy hides the password.
		if s.Source.Security != "encrypt" && slices.ContainsFunc(e.UserIdentityTokens, func(t *ua.UserTokenPolicy) bool {
			return t.TokenType == ua.UserTokenTypeUserName && t.SecurityPolicyURI == ua.SecurityPolicyURINone
		}) {
			return nil, errors.New("the server wants the password unencrypted; use security encrypt")
		}
		options, kind = append(options, gopcua.AuthUsername(s.Source.Username, s.Password.Reveal())), ua.UserTokenTypeUserName
	}
	if !slices.ContainsFunc(e.UserIdentityTokens, func(t *ua.UserTokenPolicy) bool { return t.TokenType == kind }) {
		return nil, errors.New("the server does not allow this kind of sign-in; add or remove username and password_file")
	}
	c, err := gopcua.NewClient(s.Source.Address, append(options, gopcua.SecurityFromEndpoint(e, kind))...)
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, 3*s.Source.Timeout) // the handshake has no other limit
		defer cancel()
		err = c.Connect(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot open a session: %w%s", err, advice)
	}
	return c, nil
}

// hangUp ends the session, of which a PLC has few.
func hangUp(c *gopcua.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = c.Close(ctx)
}

// perRequest is a number of nodes that small servers accept in one request.
const perRequest = 100

var errShort = errors.New("the server's answer does not fit the request")

func read(ctx context.Context, c *gopcua.Client, nodes ...*ua.NodeID) ([]*ua.DataValue, error) {
	var q ua.ReadRequest
	for _, n := range nodes {
		q.NodesToRead = append(q.NodesToRead, &ua.ReadValueID{NodeID: n, AttributeID: ua.AttributeIDValue})
	}
	res, err := c.Read(ctx, &q)
	if err != nil || len(res.Results) != len(nodes) {
		return nil, cmp.Or(err, errShort)
	}
	return res.Results, nil
}

func valueOf(d *ua.DataValue) (value any, fault string) {
	switch {
	case d != nil && d.Status>>30 != 0: // uncertain or bad
		return nil, (d.Status &^ 0xFFFF).Error()
	case d == nil || d.Value == nil || d.Value.Value() == nil:
		return nil, "the node has no value"
	}
	switch v := d.Value.Value().(type) {
	case bool, string, float64:
		return v, ""
	case float32:
		return plan.Widen(v), ""
	case int8, int16, int32, int64:
		return float64(reflect.ValueOf(v).Int()), ""
	case uint8, uint16, uint32, uint64:
		return float64(reflect.ValueOf(v).Uint()), ""
	case time.Time:
		return v.UTC().Format(time.RFC3339), ""
	case *ua.LocalizedText:
		return v.Text, ""
	}
	return nil, "the node holds an array or a structure; choose one of its members"
}
