package devices

import (
	"testing"

	"github.com/keepmq/keepmq/internal/iam/records"
)

func TestMergeSaved(t *testing.T) {
	for name, c := range map[string]struct{ stated, shown, saved, want string }{
		"nothing reported": {``, `{"a":1}`, `{"b":2}`, ``},
		"a new key":        {`{"a":1}`, `{"a":2}`, `{"a":2,"b":3}`, `{"a":1,"b":3}`},
		"an edited value":  {`{"a":1}`, `{"a":2}`, `{"a":3}`, ``},
		"a reported key":   {`{}`, `{"a":2}`, `{"a":2}`, `{}`},
		"a reported null":  {`{}`, `{"a":null}`, `{"a":null}`, `{}`},
		"a hidden key":     {`{"a":1}`, ``, `{"b":2}`, `{"a":1,"b":2}`},
		"a removed key":    {`{"a":1,"b":1}`, `{"a":2,"b":1}`, `{"a":2}`, `{"a":1}`},
		"the owner's own":  {`{"a":[1],"b":1}`, `{"a":[2],"c":1}`, `{"b":1,"a":[1]}`, ``},
		"nested":           {`{"s":{"a":1}}`, `{"s":{"a":2}}`, `{"s":{"a":2,"b":3}}`, `{"s":{"a":1,"b":3}}`},
		"a list":           {`{"t":["north"]}`, `{"t":["south"]}`, `{"t":["south","new"]}`, `{"t":["new","north"]}`},
		"other spellings":  {`{}`, `{"a":7.0,"b":"\u0078"}`, `{"b":"x","a":7}`, `{}`},
		"a long number":    {`{"n":89490200001234567891}`, `{"a":1}`, `{"a":1}`, `{"n":89490200001234567891}`},
	} {
		d := records.Device{StatedMetadata: c.stated, Details: records.Details{Metadata: c.shown}}
		got, err := mergeSaved(d, c.saved)
		if err != nil || got != c.want {
			t.Errorf("%s: got %s (%v), want %s", name, got, err, c.want)
		}
	}
}
