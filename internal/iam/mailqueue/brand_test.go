package mailqueue

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/test/framework/mailbox"
)

func TestLetterGetsBrandWhenSent(t *testing.T) {
	s, c := mailbox.New(t, mailbox.Options{}), &clock{now: time.Now()}
	p := open(t, t.TempDir(), s, c)
	exec := func(query string) {
		require.OK(t, p.DB.Update(store.ForAll(t.Context()), func(tx *store.Tx) error { return store.Exec(t.Context(), tx, query) }))
	}
	exec(`INSERT INTO org (id, name, profile, disabled, created_at) VALUES ('frost1', '<b>frost.example', 'plain', FALSE, 1)`)
	content := Content{Button: "Acknowledge", Link: "/one", SecondButton: "Details", SecondLink: "/two"}
	queue(t, p, Letter{Org: "frost1", Kind: "x", To: "ann@example.com", Until: c.time().Add(time.Hour), Content: content})
	exec(`INSERT INTO org_brand (org, colour, digest, logo) VALUES ('frost1', '#1d4ed8', '', 'data:image/png;base64,bG9nbw==')`)
	due(t, p)
	l := s.Next(t, "ann@example.com", 0)
	for _, want := range []string{`src="cid:logo.png"`, "&lt;b&gt;frost.\u2060example", "background: #1d4ed8", `href="https://mq.example.org/two"`} {
		if !strings.Contains(l.HTML, want) {
			t.Errorf("%s is missing from %s", want, l.HTML)
		}
	}
	if !strings.HasPrefix(l.Text, "<b>frost.\u2060example\n") || !strings.Contains(l.Text, "Details:\nhttps://mq.example.org/two\n") {
		t.Errorf("the text is %q", l.Text)
	}
	if string(l.Images["<logo.png>"]) != "logo" {
		t.Errorf("the images are %q", l.Images)
	}
}

func TestUnusableLogoAndColour(t *testing.T) {
	for _, b := range []Brand{
		{Name: "Frost", Colour: "#ffff00", Logo: "data:image/svg+xml;base64,bG9nbw=="},
		{Name: "Frost", Colour: "red; display: none", Logo: "data:image/png;base64,?"},
	} {
		e, err := Content{Brand: b, Link: "/"}.Render("1", "https://mq.example.org", time.Now())
		require.OK(t, err)
		if len(e.Images) > 0 || strings.Contains(e.HTML, "<img") || strings.Contains(e.HTML, b.Colour) || !strings.Contains(e.HTML, ">Frost<") {
			t.Errorf("%+v gives %s", b, e.HTML)
		}
	}
}
