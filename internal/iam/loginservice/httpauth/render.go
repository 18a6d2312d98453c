package httpauth

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/safehttp"
)

// maxLogin bounds the bytes of a user name, a password and a client id together.
const maxLogin = 16 << 10

// Request returns the request that asks about a login. It refuses a login that would not reach the service
// unchanged, because the service would then vouch for a different login.
func (t *Template) Request(l Login) (safehttp.Request, error) {
	if len(l.Username)+len(l.Password.Reveal())+len(l.ClientID) > maxLogin {
		return safehttp.Request{}, fmt.Errorf("the user name, password and client id have more than %d bytes together", maxLogin)
	}
	values := l.values()
	address, err := t.address(values)
	if err != nil {
		return safehttp.Request{}, err
	}
	r := safehttp.Request{Method: t.spec.Method, URL: address, Header: http.Header{"Cache-Control": {"no-cache"}}}
	if t.spec.Format == EMQX {
		r.Header.Set("Accept", "application/json")
	}
	for name, text := range t.headers {
		value := fill(text, values)
		if !fitsHeader(value) {
			return safehttp.Request{}, fmt.Errorf("the header %s would have control characters, or spaces at an end", name)
		}
		r.Header.Set(name, value)
	}
	switch {
	case t.inQuery():
	case t.spec.Form:
		r.Header.Set("Content-Type", formType)
		r.Body = []byte(t.form(values))
	default:
		r.Header.Set("Content-Type", "application/json")
		r.Body, err = t.jsonBody(values)
	}
	return r, err
}

// fill replaces placeholders in one pass, so that a value is never read as a placeholder.
func fill(text string, values map[string]string) string {
	return placeholder.ReplaceAllStringFunc(text, func(name string) string { return values[name] })
}

func (t *Template) address(values map[string]string) (string, error) {
	path, query, _ := strings.Cut(t.spec.URL, "?")
	escaped := map[string]string{}
	for name, value := range values {
		// Proxies decode a path before they resolve it, so escaping does not keep these within their segment.
		leavesSegment := strings.Trim(value, ".") == "" || strings.ContainsAny(value, `/\`)
		if leavesSegment && strings.Contains(path, name) {
			return "", fmt.Errorf("%s is empty, only dots or has a slash, and cannot be part of the URL's path", name)
		}
		escaped[name] = strings.ReplaceAll(url.QueryEscape(value), "+", "%20")
	}
	path, query = fill(path, escaped), fill(query, escaped)
	if t.inQuery() {
		query = strings.Trim(query+"&"+t.form(values), "&")
	}
	if query == "" {
		return path, nil
	}
	return path + "?" + query, nil
}

func (t *Template) form(values map[string]string) string {
	fields := url.Values{}
	for name, value := range t.body {
		text, _ := value.(string) // parseBody has checked that
		fields.Set(name, fill(text, values))
	}
	return fields.Encode()
}

func (t *Template) jsonBody(values map[string]string) ([]byte, error) {
	valid := true
	body := mapStrings(t.body, func(text string) string {
		text = fill(text, values)
		valid = valid && utf8.ValidString(text)
		return text
	})
	if !valid {
		return nil, errors.New("the password is not UTF-8, which JSON cannot carry; send a form instead")
	}
	return json.Marshal(body)
}
