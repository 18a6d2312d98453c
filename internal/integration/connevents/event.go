package connevents

import (
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// An Action is what has happened to a client.
type Action byte

// The actions.
const (
	Connected Action = iota
	Disconnected
	Failed // it was refused
	gone   // it does not exist any more
)

func (a Action) String() string { return [...]string{"Connect", "Disconnect", "FailedConnect", ""}[a] }

// An Event is something that has happened to a client.
type Event struct {
	Action    Action
	Who       auth.Principal // zero if it was refused and nobody knows: then Client is what it says
	Client    string         // its client identifier
	Address   string
	Protocol  mqtt.Version
	WebSocket bool
	Since     time.Time // when it had connected; zero: it had not

	Credential  string // which was presented, as auth.Ref has it; "": it is not known
	Certificate string // the common name of the certificate; "": none

	// Of an end:
	Lost          bool // the client was not heard any more
	Code          mqtt.ReasonCode
	Reason        string
	Err           error   // the cause; nil: there is none
	Read, Written Carried // from the client, and to it

	at time.Time
}

// Carried is what has come or gone on one connection.
type Carried struct{ Messages, Bytes uint64 }

// claimed returns the device or gateway that a client identifier names, or nobody.
// Names of applications are their own choice: there is nothing to compare them with.
func claimed(client string) auth.Principal {
	c, err := profile.ParseClientID(client)
	if err != nil || c.Kind == auth.Application {
		return auth.Principal{}
	}
	return auth.Principal{Org: c.Org, Kind: c.Kind, ID: c.Type + ":" + c.ID}
}

// about names whom e is about: a device, or an application by the name that it has
// given itself, whatever its key.
func (e *Event) about() auth.Principal {
	if e.Who.Kind == auth.Application {
		return auth.Principal{Org: e.Who.Org, Kind: e.Who.Kind, ID: e.Client}
	}
	return e.Who
}

// revoked reports whether the connection ended because of what the client may do.
func (e *Event) revoked() bool {
	return e.Action == Disconnected && (e.Code == mqtt.AdministrativeAction || e.Code == mqtt.NotAuthorized)
}

// topic returns the topic on which applications are told of the client.
func (e *Event) topic() (topic.Name, error) {
	if e.Who.Kind != auth.Application {
		typ, id := e.Who.TypeAndID()
		return topic.ParseName("iot-2/type/" + typ + "/id/" + id + "/mon")
	}
	c, err := profile.ParseClientID(e.Client)
	if err != nil {
		return topic.Name{}, err
	}
	return topic.ParseName(applications + c.App + "/mon")
}

const applications = "iot-2/app/"

func isApplication(n topic.Name) bool { return strings.HasPrefix(n.String(), applications) }

// filters match what is retained.
var filters = [...]topic.Filter{mustFilter("iot-2/type/+/id/+/mon"), mustFilter(applications + "+/mon")}

func mustFilter(s string) topic.Filter {
	f, err := topic.ParseFilter(s)
	if err != nil {
		panic(err)
	}
	return f
}

// A body is what applications read, in the platform's words.
type body struct {
	Action      string
	Time        string
	ClientAddr  string
	ClientID    string
	Port        int
	Secure      bool
	Protocol    string
	User        string  `json:",omitempty"`
	Certname    string  `json:",omitempty"`
	ConnectTime string  `json:",omitempty"`
	CloseCode   *int    `json:",omitempty"`
	Reason      string  `json:",omitempty"`
	ReadBytes   *uint64 `json:",omitempty"`
	ReadMsg     *uint64 `json:",omitempty"`
	WriteBytes  *uint64 `json:",omitempty"`
	WriteMsg    *uint64 `json:",omitempty"`
}

const timeFormat = "2006-01-02T15:04:05.000Z"

func format(t time.Time) string { return t.UTC().Format(timeFormat) }

func (e *Event) body(port int) *body {
	b := &body{Action: e.Action.String(), Time: format(e.at), ClientAddr: e.Address, ClientID: e.Client,
		Port: port, Secure: true, Protocol: protocols[e.Protocol], User: e.user(), Certname: e.Certificate}
	if e.WebSocket {
		b.Protocol += "-ws"
	}
	if !e.Since.IsZero() {
		b.ConnectTime = format(e.Since)
	}
	if e.Action == Connected {
		return b
	}
	code := e.closeCode()
	b.CloseCode, b.Reason = &code, e.Reason
	if b.Reason == "" {
		b.Reason = reasons[code]
	}
	if e.Action == Disconnected {
		b.ReadBytes, b.ReadMsg, b.WriteBytes, b.WriteMsg = &e.Read.Bytes, &e.Read.Messages, &e.Written.Bytes, &e.Written.Messages
	}
	return b
}

// user returns the user name with which the client has come: of an application its key, of
// others that they have a token.
func (e *Event) user() string {
	switch {
	case e.Who.Kind == auth.Application:
		return e.Who.ID
	case strings.Contains(e.Credential, "token:"):
		return "use-token-auth"
	}
	return ""
}

var protocols = map[mqtt.Version]string{mqtt.V31: "mqtt3", mqtt.V311: "mqtt4", mqtt.V5: "mqtt5"}

func parse(payload []byte) (*body, bool) {
	b := new(body)
	return b, json.Unmarshal(payload, b) == nil
}

// cut makes of a connect the end of that connection with the server.
func (b *body) cut(at time.Time) {
	code := closedByServer
	b.Action, b.Time, b.CloseCode, b.Reason = Disconnected.String(), format(at), &code, "the server was stopped"
}

// The platform's numbers for why a connection ended.
const (
	completed      = 0
	closedByClient = 91 // without a DISCONNECT
	closedByServer = 92
	shutdown       = 93
	administrator  = 94
	capacity       = 104
	badData        = 105
	timeout        = 160
	badClientID    = 166
	noCertificate  = 169
	badCertificate = 170
	tooMany        = 173 // connections of the organisation
	delayed        = 176 // because too many credentials were refused before
	notAuthorized  = 180
	badTopic       = 276
	tooLarge       = 287
	takenOver      = 288
)

// reasons are for where MQTT has nothing to say.
var reasons = map[int]string{
	completed:      "The connection has completed normally.",
	closedByClient: "The connection was closed by the client.",
	closedByServer: "The connection was closed by the server.",
	shutdown:       "The server is shutting down.",
	administrator:  "The connection was ended by an administrator.",
	noCertificate:  "The client has no certificate, and needs one.",
	badCertificate: "The client's certificate is not accepted.",
	notAuthorized:  "The client is not authorized.",
	takenOver:      "The client identifier was used again.",
}

var closeCodes = map[mqtt.ReasonCode]int{
	mqtt.Success:                    completed,
	mqtt.DisconnectWithWill:         completed,
	mqtt.ServerShuttingDown:         shutdown,
	mqtt.UseAnotherServer:           shutdown,
	mqtt.AdministrativeAction:       administrator,
	mqtt.QuotaExceeded:              capacity,
	mqtt.ServerBusy:                 capacity,
	mqtt.ReceiveMaximumExceeded:     capacity,
	mqtt.MalformedPacket:            badData,
	mqtt.ProtocolError:              badData,
	mqtt.UnsupportedProtocolVersion: badData,
	mqtt.KeepAliveTimeout:           timeout,
	mqtt.ClientIdentifierNotValid:   badClientID,
	mqtt.BadUserNameOrPassword:      notAuthorized,
	mqtt.BadAuthenticationMethod:    notAuthorized,
	mqtt.NotAuthorized:              notAuthorized,
	mqtt.TopicNameInvalid:           badTopic,
	mqtt.TopicFilterInvalid:         badTopic,
	mqtt.TopicAliasInvalid:          badTopic,
	mqtt.PacketTooLarge:             tooLarge,
	mqtt.SessionTakenOver:           takenOver,
}

func (e *Event) closeCode() int {
	limit, _, limited := quota.ExceededBy(e.Err)
	switch {
	case e.Lost && e.Code == mqtt.Success:
		return closedByClient
	case errors.Is(e.Err, auth.ErrNoCertificate):
		return noCertificate
	case errors.Is(e.Err, auth.ErrCertificate):
		return badCertificate
	case e.Action == Failed && limited && limit == quota.OrgConnections:
		return tooMany
	case e.Action == Failed && e.Code == mqtt.QuotaExceeded && !limited:
		return delayed
	}
	if n, ok := closeCodes[e.Code]; ok {
		return n
	}
	return closedByServer
}

func message(org auth.OrgID, n topic.Name, b *body) *engine.Message {
	text, err := json.Marshal(b)
	if err != nil {
		panic(err) // a struct of plain fields always marshals
	}
	return &engine.Message{Org: org, Topic: n, Payload: text, From: self(org)}
}

func self(org auth.OrgID) auth.Principal {
	return auth.Principal{Org: org, Kind: auth.System, ID: "monitor"}
}

// removal takes away what is retained. It has expired, and so reaches no subscriber:
// those read JSON, and some end when they get nothing.
func removal(org auth.OrgID, n topic.Name) *engine.Message {
	return &engine.Message{Org: org, Topic: n, Retain: true, Expires: time.Unix(1, 0), From: self(org)}
}
