package desired

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/desired/document"
)

// maxClientToken is AWS's limit, in bytes.
const maxClientToken = 64

// A rejection is the answer on /rejected. Where AWS has a message for it, the text is that one.
type rejection struct {
	code    int
	message string
}

func (r *rejection) Error() string { return r.message }

// reject returns an error that the store's callers pass on unchanged.
func reject(code int, message string) error {
	return errs.Wrap(errs.Invalid, &rejection{code, message}, message)
}

// rejectionOf returns the answer to a request that has failed with err.
func rejectionOf(err error) rejection {
	if r, ok := errors.AsType[*rejection](err); ok {
		return *r
	}
	switch code := errs.CodeOf(err); {
	case errors.Is(err, document.ErrTooLarge):
		return rejection{http.StatusRequestEntityTooLarge, errs.Message(err)}
	case code == errs.Invalid:
		return rejection{http.StatusBadRequest, errs.Message(err)}
	case code == errs.Exhausted:
		return rejection{http.StatusTooManyRequests, errs.Message(err)}
	default:
		return rejection{http.StatusInternalServerError, "Internal service failure"}
	}
}

// A shadowRequest is the payload of a message to get, update or delete.
type shadowRequest struct {
	token   string
	version *int64
	update  sections
}

// trimPayload removes white space, and the NUL that firmware in C often sends with a string.
func trimPayload(payload []byte) []byte { return bytes.Trim(payload, " \t\r\n\x00") }

// parseShadowRequest reads a request. With an error, it still returns the token if it has found one.
// Only an update must be JSON.
func parseShadowRequest(payload []byte, isUpdate bool) (r shadowRequest, err error) {
	var fields map[string]json.RawMessage
	syntax := json.Unmarshal(trimPayload(payload), &fields)
	if text, ok := fields["clientToken"]; ok {
		if json.Unmarshal(text, &r.token) != nil || len(r.token) > maxClientToken {
			return shadowRequest{}, reject(http.StatusBadRequest, "Invalid clientToken")
		}
	}
	switch {
	case !isUpdate:
		return r, nil
	case !utf8.Valid(payload):
		return r, reject(http.StatusUnsupportedMediaType, "Unsupported documented encoding; supported encoding is UTF-8")
	case syntax != nil:
		return r, reject(http.StatusBadRequest, "Invalid JSON")
	case fields["state"] == nil:
		return r, reject(http.StatusBadRequest, "Missing required node: state")
	}
	if text, ok := fields["version"]; ok {
		if json.Unmarshal(text, &r.version) != nil || r.version != nil && *r.version < 0 {
			return r, reject(http.StatusBadRequest, "Invalid version")
		}
	}
	r.update, err = parseShadowState(fields["state"])
	return r, err
}

func parseShadowState(text []byte) (x sections, err error) {
	var fields map[string]json.RawMessage
	if json.Unmarshal(text, &fields) != nil {
		return x, reject(http.StatusBadRequest, "State node must be an object")
	}
	if fields == nil {
		return sections{ClearDesired: true, ClearReported: true}, nil
	}
	for name := range fields {
		if name != "desired" && name != "reported" {
			return x, reject(http.StatusBadRequest, "State contains an invalid node")
		}
	}
	x.Desired, x.ClearDesired, err = parseSection("Desired", fields["desired"])
	if err != nil {
		return x, err
	}
	x.Reported, x.ClearReported, err = parseSection("Reported", fields["reported"])
	return x, err
}

func parseSection(name string, text []byte) (patch document.Object, isNull bool, err error) {
	switch {
	case text == nil:
		return nil, false, nil
	case string(text) == "null":
		return nil, true, nil
	case text[0] != '{':
		return nil, false, reject(http.StatusBadRequest, name+" node must be an object")
	}
	patch, err = document.Parse(text)
	return patch, false, err
}
