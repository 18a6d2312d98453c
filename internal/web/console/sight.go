package console

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/operations/packettrace"
)

// A sight is an event of a trace made fit to be shown: nothing in it but text.
type sight struct {
	Number  int64       `json:"number"`
	Time    string      `json:"time"`
	ISO     string      `json:"iso"`
	Way     string      `json:"way"` // "in", "out" or "decided"
	Words   string      `json:"words"`
	What    string      `json:"what"`
	Refused bool        `json:"refused"`
	Topic   string      `json:"topic"`
	Short   string      `json:"short"`
	Facts   [][2]string `json:"facts"`
	Payload string      `json:"payload"`
}

var ways = map[string][2]string{packettrace.Received: {"in", "from client"}, packettrace.Sent: {"out", "to client"}, packettrace.Decided: {"decided", "decided"}}

func sightOf(e *packettrace.Event) sight {
	at, way := e.Time.UTC(), ways[e.Kind]
	x := sight{Number: e.Number, Time: at.Format("15:04:05.000"), ISO: at.Format(time.RFC3339Nano), Way: way[0], Words: way[1], What: e.What, Refused: e.Refused, Topic: e.Topic}
	x.Short = shortOf(e)
	add := func(name, value string) {
		if value != "" {
			x.Facts = append(x.Facts, [2]string{name, value})
		}
	}
	add("reason", e.Reason)
	add("rule", e.Rule)
	add("topic in the organisation", e.Inside)
	for _, f := range e.Facts {
		add(f.Name, f.Value)
	}
	if e.Size > 0 {
		add("size", strconv.Itoa(e.Size)+" bytes")
	}
	add("connection", strconv.FormatUint(e.Connection, 10)+" from "+e.Address)
	add("client identifier", e.Client)
	if add("who", e.Who); e.Who == "" {
		add("who", "nobody knows")
	}
	if p := e.Payload; p != nil {
		switch {
		case p.Size == 0:
			add("payload", "empty")
		case !p.Shown:
			add("payload", strconv.Itoa(p.Size)+" bytes, not shown")
		default:
			x.Payload = readable(p.Bytes, p.Size)
		}
	}
	return x
}

// shortOf says in a few words what is most worth knowing of an event.
func shortOf(e *packettrace.Event) string {
	if e.Kind == packettrace.Decided {
		switch {
		case e.Reason != "":
			return e.Reason
		case e.Rule != "":
			return "allowed by the rule: " + e.Rule
		}
	}
	var some []string
	for _, f := range e.Facts {
		if f.Value == "yes" {
			some = append(some, f.Name)
		} else if len(some) < 4 {
			some = append(some, f.Name+" "+f.Value)
		}
	}
	return safetext.Chars(strings.Join(some, ", "), maxText)
}

// readable shows a payload of size bytes, of which b are the first: JSON with its lines,
// text as it is, and anything else as bytes.
func readable(b []byte, size int) string {
	var s string
	var pretty bytes.Buffer
	switch {
	case json.Indent(&pretty, b, "", "  ") == nil:
		s = pretty.String()
	case utf8.Valid(b) && !bytes.ContainsFunc(b, func(c rune) bool { return unicode.IsControl(c) && !unicode.IsSpace(c) }):
		s = string(b)
	default:
		s = hex.Dump(b)
	}
	if len(b) < size {
		s += "\n… the first " + strconv.Itoa(len(b)) + " of " + strconv.Itoa(size) + " bytes"
	}
	return s
}
