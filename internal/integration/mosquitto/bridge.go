package mosquitto

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/safetext"
)

// A Bridge is a connection section of the configuration. Files are named as there.
type Bridge struct {
	Name, Address, Client, Username, Password string
	Authority, Certificate, PrivateKey        string // files
	KeepAlive                                 int    // seconds; 0: as usual
	Routes                                    []Route
}

// A Route is a topic line of a bridge.
type Route struct {
	Direction string `json:"direction"`
	Filter    string `json:"filter"`
	QoS       int    `json:"qos"`
	Local     string `json:"local,omitempty"`
	Remote    string `json:"remote,omitempty"`
}

// A section is a bridge that is being read.
type section struct {
	Bridge
	at        place // of its connection line
	addresses []string
	bad       []string // why it cannot be here
	notes     []string // what is other here
	tls       bool
}

// option takes an option of a bridge, and reports whether it is one.
func (b *section) option(at place, key, value string) bool {
	switch key {
	case "address", "addresses":
		b.addresses = strings.Fields(value)
	case "topic":
		b.topic(at, value)
	case "remote_username", "username":
		b.Username = value
	case "remote_password", "password":
		b.Password = value
	case "remote_clientid", "clientid":
		b.Client = value
	case "bridge_cafile":
		b.Authority, b.tls = value, true
	case "bridge_capath":
		b.tls, b.notes = true, append(b.notes, "bridge_capath is a folder; the system's authorities are used here")
	case "bridge_certfile":
		b.Certificate, b.tls = value, true
	case "bridge_keyfile":
		b.PrivateKey = value
	case "bridge_tls_use_os_certs":
		b.tls = b.tls || value == "true"
	case "bridge_insecure":
		if value == "true" {
			b.bad = append(b.bad, "bridge_insecure: the other broker's certificate is always checked here")
		}
	case "bridge_psk", "bridge_identity":
		b.bad = append(b.bad, "there are no pre-shared keys")
	case "keepalive_interval":
		n, err := strconv.Atoi(value)
		if err != nil || n < 5 || n > 3600 {
			b.notes = append(b.notes, "keepalive_interval is 60 here; it can be 5 to 3600")
			n = 0
		}
		b.KeepAlive = n
	case "bridge_outgoing_retain":
		if value == "false" {
			b.notes = append(b.notes, "retained messages stay retained on the other side")
		}
	case "notifications":
		if value != "false" {
			b.notes = append(b.notes, "there are no notifications; its state is shown by: keepmq bridge list")
		}
	case "start_type", "try_private", "cleansession", "idle_timeout", "threshold", "restart_timeout", "round_robin", "local_clientid", "local_username", "local_password",
		"local_cleansession", "notification_topic", "notifications_local_only", "bridge_protocol_version", "bridge_attempt_unsubscribe", "bridge_max_packet_size",
		"bridge_max_topic_alias", "bridge_receive_maximum", "bridge_reload_type", "bridge_tls_version", "bridge_alpn", "bridge_require_ocsp", "bridge_bind_address",
		"bridge_ciphers", "bridge_ciphers_tls1.3", "bridge_session_expiry_interval", "bridge_tcp_keepalive", "bridge_tcp_user_timeout":
		// There is one way for all of this here: always connected, sessions that last, MQTT 5.
	default:
		return false
	}
	return true
}

// topic reads "pattern [[[out|in|both] qos] local-prefix remote-prefix]".
func (b *section) topic(at place, value string) {
	f := topicFields(value)
	if len(f) == 0 || len(f) > 5 {
		b.bad = append(b.bad, fmt.Sprintf("topic %s in line %d is not understood", safetext.Ellipsis(value, maxQuoted), at.line))
		return
	}
	r := Route{Direction: "out"}
	for i, s := range f {
		switch i {
		case 0:
			r.Filter = s
		case 1:
			r.Direction = strings.ToLower(s)
		case 2:
			n, err := strconv.Atoi(s)
			if err != nil || n < 0 || n > 2 {
				b.bad = append(b.bad, fmt.Sprintf("topic %s in line %d has no QoS of 0 to 2", safetext.Ellipsis(value, maxQuoted), at.line))
			}
			r.QoS = n
		case 3:
			r.Local = s
		case 4:
			r.Remote = s
		}
	}
	if !slices.Contains([]string{"in", "out", "both"}, r.Direction) {
		b.bad = append(b.bad, fmt.Sprintf("topic %s in line %d has no direction", safetext.Ellipsis(value, maxQuoted), at.line))
	}
	b.Routes = append(b.Routes, r)
}

// topicFields splits a topic line. Quotes keep spaces together. A "#" starts a comment,
// except in the first field, where it is the wildcard.
func topicFields(value string) (fields []string) {
	for value != "" && (len(fields) == 0 || value[0] != '#') {
		field, rest := cutWord(value)
		if quoted, after, closed := strings.Cut(value[1:], `"`); value[0] == '"' && closed {
			field, rest = quoted, strings.TrimSpace(after)
		}
		fields, value = append(fields, field), rest
	}
	return fields
}

// add takes the bridge into c, or says why not.
func (b *section) add(c *Import) {
	if !b.tls {
		b.bad = append(b.bad, "it does not use TLS, which KeepMQ requires; turn on TLS at the other broker, then run: keepmq bridge create")
	}
	if len(b.addresses) == 0 {
		b.bad = append(b.bad, "it has no address")
	} else {
		b.Address = b.addresses[0]
		if _, _, err := net.SplitHostPort(b.Address); err != nil {
			b.Address = net.JoinHostPort(strings.Trim(b.Address, "[]"), "1883")
		}
		if len(b.addresses) > 1 {
			b.notes = append(b.notes, "a bridge can have only one address; the first is used")
		}
	}
	if len(b.Routes) == 0 {
		b.bad = append(b.bad, "it has no topics")
	}
	for _, why := range b.bad {
		c.leaveAt(b.at, "bridge %q: %s", safetext.Ellipsis(b.Name, maxQuoted), why)
	}
	if len(b.bad) > 0 {
		return
	}
	for _, note := range b.notes {
		c.leaveAt(b.at, "bridge %q: %s", safetext.Ellipsis(b.Name, maxQuoted), note)
	}
	c.Bridges = append(c.Bridges, b.Bridge)
}
