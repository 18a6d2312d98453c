// Package httpauth writes the requests and reads the answers of HTTP authentication, as EMQX 5 and
// mosquitto-go-auth speak it.
//
// It promises that a client's text stays one value wherever it is put, that an answer which cannot be
// understood allows nothing, and that no error quotes a password. It does no I/O.
package httpauth

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
)

// The formats of answers. Those of mosquitto-go-auth are its three response modes. The names are stored.
const (
	EMQX         = "emqx"
	GoAuthStatus = "go-auth-status"
	GoAuthJSON   = "go-auth-json"
	GoAuthText   = "go-auth-text"
)

// Limits on a Spec, in bytes.
const (
	maxURL      = 2000
	maxTemplate = 4000 // of the body, and of all headers
)

const (
	defaultBody = `{"username": "${username}", "password": "${password}", "clientid": "${clientid}"}`
	formType    = "application/x-www-form-urlencoded"
)

// A Spec says how a service is asked. URL, Body and Headers may have placeholders and secrets.
type Spec struct {
	URL     string `json:"url"`
	Format  string `json:"format"`
	Method  string `json:"method"`
	Form    bool   `json:"form,omitempty"`    // the body is sent as a form, and not as JSON
	Body    string `json:"body,omitempty"`    // a JSON object; "": defaultBody
	Headers string `json:"headers,omitempty"` // lines of "Name: value"
	// Refusals lists further statuses with which the service says no, as in "404, 5xx".
	Refusals string `json:"refusals,omitempty"`
}

// A Login holds the credentials that a client has presented.
type Login struct {
	Username string
	Password secret.String
	ClientID string
	Peer     netip.AddrPort
}

// values returns the text for each placeholder.
func (l Login) values() map[string]string {
	host := ""
	if l.Peer.IsValid() {
		host = l.Peer.Addr().Unmap().String()
	}
	return map[string]string{
		"${username}": l.Username,
		"${password}": l.Password.Reveal(),
		"${clientid}": l.ClientID,
		"${peerhost}": host,
		"${peerport}": strconv.Itoa(int(l.Peer.Port())),
	}
}

var (
	placeholder = regexp.MustCompile(`\$\{[^}]*\}`)
	headerName  = regexp.MustCompile(`^[A-Za-z0-9_.-]+$`)

	// ownHeaders are set by the HTTP client, or by Spec.Form.
	ownHeaders = []string{"Connection", "Content-Length", "Content-Type", "Host", "Keep-Alive", "Transfer-Encoding", "Upgrade", "User-Agent"}
)

// A Template is a Spec that has been checked. It is immutable.
type Template struct {
	spec     Spec
	body     map[string]any
	headers  map[string]string
	refusals []string // the entries of Spec.Refusals
}

// Compile checks a Spec.
func Compile(s Spec) (*Template, error) {
	switch {
	case !slices.Contains([]string{EMQX, GoAuthStatus, GoAuthJSON, GoAuthText}, s.Format):
		return nil, errs.E(errs.Invalid, "format must be %s, %s, %s or %s", EMQX, GoAuthStatus, GoAuthJSON, GoAuthText)
	case s.Method != http.MethodPost && s.Method != http.MethodGet && s.Method != http.MethodPut:
		return nil, errs.E(errs.Invalid, "method must be POST, GET or PUT")
	case s.Form && s.Method == http.MethodGet:
		return nil, errs.E(errs.Invalid, "form needs the method POST or PUT")
	}
	if err := checkURL(s.URL); err != nil {
		return nil, err
	}
	t := &Template{spec: s}
	if err := t.parseBody(); err != nil {
		return nil, err
	}
	if err := t.parseRefusals(); err != nil {
		return nil, err
	}
	if err := t.parseHeaders(); err != nil {
		return nil, err
	}
	if err := t.checkPlaceholders(); err != nil {
		return nil, err
	}
	return t, nil
}

func checkURL(address string) error {
	unfit := func(c rune) bool { return c <= ' ' || c > '~' || c == '#' }
	if len(address) > maxURL || strings.ContainsFunc(address, unfit) {
		return errs.E(errs.Invalid, "url must have at most %d printable ASCII characters, without spaces and #", maxURL)
	}
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "https" || u.Hostname() == "" || strings.Contains(u.Host, "$") {
		return errs.E(errs.Invalid, "url must look like https://host/path, with placeholders only after the host")
	}
	if u.User != nil {
		return errs.E(errs.Invalid, "url must not have a user or a password; give an Authorization header instead")
	}
	return nil
}

// inQuery reports whether the body's fields go into the URL. mosquitto-go-auth sends a body even with GET.
func (t *Template) inQuery() bool { return t.spec.Method == http.MethodGet && t.spec.Format == EMQX }

func (t *Template) parseBody() error {
	text := cmp.Or(t.spec.Body, defaultBody)
	reader := json.NewDecoder(strings.NewReader(text))
	reader.UseNumber()
	if len(text) > maxTemplate || !json.Valid([]byte(text)) || reader.Decode(&t.body) != nil || t.body == nil {
		return errs.E(errs.Invalid, "body must be a JSON object of at most %d bytes, such as %s", maxTemplate, defaultBody)
	}
	if !t.spec.Form && !t.inQuery() {
		return nil
	}
	for name, value := range t.body {
		if _, isText := value.(string); !isText {
			return errs.E(errs.Invalid, "body must have only strings for a form or a GET request; put quotes around the value of %.40q", name)
		}
	}
	return nil
}

func (t *Template) parseHeaders() error {
	if len(t.spec.Headers) > maxTemplate {
		return errs.E(errs.Invalid, "headers must have at most %d bytes together, have %d", maxTemplate, len(t.spec.Headers))
	}
	t.headers = map[string]string{}
	for i, line := range strings.Split(t.spec.Headers, "\n") {
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		name, value, _ := strings.Cut(line, ":")
		name, value = http.CanonicalHeaderKey(name), strings.TrimSpace(value)
		switch {
		case !headerName.MatchString(name) || value == "" || !fitsHeader(value):
			return errs.E(errs.Invalid, `headers must be lines of "Name: value", and line %d is not`, i+1)
		case slices.Contains(ownHeaders, name):
			return errs.E(errs.Invalid, "headers must not have %s, which KeepMQ sets; remove that line. The body is JSON, or a form with --form", name)
		case t.headers[name] != "":
			return errs.E(errs.Invalid, "headers must have %s only once", name)
		}
		t.headers[name] = value
	}
	return nil
}

// fitsHeader reports whether a text arrives unchanged as the value of a header.
func fitsHeader(s string) bool {
	return s == strings.TrimSpace(s) && !strings.ContainsFunc(s, unicode.IsControl)
}

// checkPlaceholders refuses unknown placeholders. It also requires the user name and the password,
// because the answer is taken as proof that they belong together.
func (t *Template) checkPlaceholders() error {
	var used []string
	collect := func(text string) string {
		used = append(used, placeholder.FindAllString(text, -1)...)
		return text
	}
	collect(t.spec.URL)
	mapStrings(t.body, collect)
	for _, value := range t.headers {
		collect(value)
	}
	known := Login{}.values()
	for _, name := range used {
		if _, ok := known[name]; !ok {
			names := strings.Join(slices.Sorted(maps.Keys(known)), ", ")
			return errs.E(errs.Invalid, "body, url and headers cannot use the placeholder %.40q; there are %s", name, names)
		}
	}
	if !slices.Contains(used, "${username}") || !slices.Contains(used, "${password}") {
		return errs.E(errs.Invalid, "body, url or headers must use both ${username} and ${password}")
	}
	return nil
}

// mapStrings returns a copy of a JSON value in which change has replaced each string. Keys stay.
func mapStrings(value any, change func(string) string) any {
	switch v := value.(type) {
	case string:
		return change(v)
	case []any:
		changed := make([]any, len(v))
		for i, item := range v {
			changed[i] = mapStrings(item, change)
		}
		return changed
	case map[string]any:
		changed := make(map[string]any, len(v))
		for key, item := range v {
			changed[key] = mapStrings(item, change)
		}
		return changed
	}
	return value
}

// BodyFields returns the names of the body's fields, sorted.
func (t *Template) BodyFields() []string { return slices.Sorted(maps.Keys(t.body)) }

// HeaderNames returns the names of the Spec's headers, sorted.
func (t *Template) HeaderNames() []string { return slices.Sorted(maps.Keys(t.headers)) }
