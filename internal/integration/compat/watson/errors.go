package watson

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// An exception names what went wrong for programs.
type exception struct {
	ID         string   `json:"id"`
	Properties []string `json:"properties"`
}

// A violation is one thing that is wrong with a request.
type violation struct {
	Message   string    `json:"message"`
	Exception exception `json:"exception"`
}

// A refusal is the body of every answer that is no success.
type refusal struct {
	Message    string      `json:"message"`
	Exception  exception   `json:"exception"`
	Violations []violation `json:"violations,omitempty"`
}

// The names of errors for which programs look. Others are named after their status.
const (
	notValid = "CUDRS0007E"
	exists   = "CUDRS0020E"
)

// A known error has a name for which programs look.
type known struct {
	id string
	error
}

func (k known) Unwrap() error { return k.error }

// call gives an error with one of codes a name.
func call(id string, err error, codes ...errs.Code) error {
	if err != nil && slices.Contains(codes, errs.CodeOf(err)) {
		return known{id, err}
	}
	return err
}

func refuse(w http.ResponseWriter, status int, err error) {
	text := errs.Message(err)
	if text == "" || errs.CodeOf(err) == errs.Internal {
		text = http.StatusText(status)
	}
	id := fmt.Sprintf("KEEPMQ%04dE", status)
	switch status {
	case http.StatusBadRequest:
		id = notValid
	case http.StatusConflict:
		id = exists
	}
	if k := (known{}); errors.As(err, &k) {
		id = k.id
	}
	body := refusal{Message: id + ": " + text, Exception: exception{ID: id, Properties: []string{}}}
	if status == http.StatusBadRequest {
		body.Violations = []violation{{Message: text, Exception: body.Exception}}
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the caller may be gone: nobody is left to be told
}
