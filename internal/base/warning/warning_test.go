package warning

import (
	"net/http"
	"strconv"
	"strings"
	"testing"
)

func TestHeadersAreBoundedAndKeepTheirText(t *testing.T) {
	ctx, list := Collect(t.Context())
	const odd = "a \"name\"\r\nSet-Cookie: ø"
	From(ctx).Add(odd)
	From(ctx).Add(odd)
	From(t.Context()).Add("nobody collects this")
	for i := range 100 {
		From(ctx).Add(strconv.Itoa(i) + strings.Repeat("x", 2*maxLength))
	}
	header := http.Header{"Warning": {`110 - "Response is Stale"`}}
	list.WriteHeaders(header.Add)
	if sent := strings.Join(header.Values("Warning"), ""); len(sent) > 3000 || strings.ContainsAny(sent, "\r\n") {
		t.Errorf("sent %q", sent)
	}
	got := ReadHeaders(header)
	if len(got) != 5 || got[0] != odd || !strings.HasPrefix(got[4], "97 more") {
		t.Errorf("read %q", got)
	}
}
