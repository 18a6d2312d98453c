package api

import (
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// InPage is the parameters of every list. Inputs that are embedded in others, as
// it is, have to be exported: unexported ones would be left out without a word.
type InPage struct {
	Limit int    `query:"limit" minimum:"1" maximum:"1000" default:"100" doc:"The maximum number of results."`
	After string `query:"after" maxLength:"1024" doc:"The next value of the previous page; absent for the first."`
}

func (p InPage) page() iam.Page { return iam.Page{Limit: p.Limit, After: p.After} }

// A list is one page of something.
type list[T any] struct {
	Items []T    `json:"items" doc:"Sorted by name or by time."`
	Next  string `json:"next,omitempty" doc:"Pass it as after to get the next page; absent on the last."`
}

// newList makes a page out of what the registry returned.
func newList[R, T any](from []R, next string, convert func(R) T) *body[list[T]] {
	l := list[T]{Items: make([]T, 0, len(from)), Next: next}
	for _, r := range from {
		l.Items = append(l.Items, convert(r))
	}
	return &body[list[T]]{Body: l}
}

// A body is an answer that has nothing but a body.
type body[T any] struct{ Body T }

// A created is the answer to the creation of something that has its own path.
type created[T any] struct {
	Location string `header:"Location" doc:"The path of what was created."`
	Body     T
}

type InOrg struct {
	Org string `path:"org" pattern:"^[a-z0-9]{6}$" patternDescription:"an organisation id of 6 lower-case letters or digits" doc:"The organisation."`
}

func (in InOrg) org() auth.OrgID { return auth.OrgID(in.Org) }

// InOrgItem names something of an organisation by its id.
type InOrgItem struct {
	InOrg
	ID string `path:"id" minLength:"1" maxLength:"64" doc:"The alert or webhook."`
}

func (in InOrgItem) id() string { return in.ID }

// inOrgPage asks for a page of one of an organisation's lists.
type inOrgPage struct {
	InOrg
	InPage
}

// inOrgBody is a request to an organisation with a body of type B.
type inOrgBody[B any] struct {
	InOrg
	Body B
}

// disable is the body of a change that only disables or enables.
type disable struct {
	Disabled bool `json:"disabled" doc:"Disabled: connections are closed at once and new ones refused."`
}

func utc(t time.Time) time.Time { return t.UTC().Truncate(time.Microsecond) }
