package manual_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/web/manual"
)

func render(t *testing.T, name, source string) *manual.Page {
	t.Helper()
	page, err := manual.Render(name, []byte(source))
	require.OK(t, err)
	return page
}

func TestAnchorsAreThoseOfGitHub(t *testing.T) {
	headings := [][2]string{
		{"Keys & tokens", "keys--tokens"},
		{"The key `sign_in`", "the-key-sign_in"},
		{`client.queue\_full`, "clientqueue_full"},
		{"Watson's limits (MQTT 3.1.1)", "watsons-limits-mqtt-311"},
		{"See [the *guide*](other.md \"title\")", "see-the-guide"},
		{"Größe &amp; Maß", "größe--maß"},
		{"What next ?", "what-next-"},
		{"Limits", "limits"},
		{"Limits", "limits-1"},
		{"Limits 1", "limits-1-1"},
		{"Limits", "limits-2"},
	}
	source := "```sh\n# a comment is no heading\n```\n"
	for _, heading := range headings {
		source += "## " + heading[0] + "\n"
	}
	page := render(t, "page", source)
	if len(page.Sections) != len(headings) {
		t.Fatalf("sections: %+v", page.Sections)
	}
	for i, heading := range headings {
		if page.Sections[i].Anchor != heading[1] || !strings.Contains(string(page.HTML), `<h2 id="`+heading[1]+`">`) {
			t.Errorf("%q has the anchor %q, want %q", heading[0], page.Sections[i].Anchor, heading[1])
		}
	}
}

func TestAddress(t *testing.T) {
	for link, want := range map[string]string{
		"backup.md":                   "/manual/guides/backup",
		"../reference/api.md#retries": "/manual/reference/api#retries",
		"#limits":                     "#limits",
		"../README.md#guides":         "/manual#guides",
		"../images/a%20b.png":         "/manual/images/a%20b.png",
		"../../README.md":             "https://github.com/keepmq/keepmq/blob/main/README.md",
		"../../deploy/prometheus":     "https://github.com/keepmq/keepmq/blob/main/deploy/prometheus",
		"https://example.com/a.md":    "https://example.com/a.md",
		"mailto:ann@example.com":      "mailto:ann@example.com",
	} {
		if got := manual.Address("guides/devices", link); got != want {
			t.Errorf("%s leads to %s, want %s", link, got, want)
		}
	}
}

func TestRenderKeepsTextText(t *testing.T) {
	page := render(t, "page", "# T\n\n<script>x</script>\n\n`<table>` [a](javascript:x) ![p](images/p.png)\n\n| a | b |\n|---|--:|\n| `x\\|y` | 1 |\n")
	html := string(page.HTML)
	for _, want := range []string{"<code>&lt;table&gt;</code>", `src="/manual/images/p.png"`, `<div class="wide" tabindex="0"><table>`, "<code>x|y</code>"} {
		if !strings.Contains(html, want) {
			t.Errorf("%s is missing from %s", want, html)
		}
	}
	for _, unwanted := range []string{"<script", "javascript:", "style="} {
		if strings.Contains(html, unwanted) {
			t.Errorf("%s is in %s", unwanted, html)
		}
	}
	if len(page.Markup) != 1 {
		t.Errorf("markup: %q", page.Markup)
	}
}

func TestChapters(t *testing.T) {
	page := render(t, manual.IndexName, `# Manual
Follow the [tutorial](tutorial.md), or [contribute](../CONTRIBUTING.md).
## Guides
| Guide | About |
|---|---|
| [Grafana](guides/grafana.md) | Plots |
| Run | [Install](guides/install.md), [backup](guides/backup.md) |
`)
	want := []manual.Chapter{
		{Topics: []manual.Topic{{Links: []manual.Link{{Words: "Tutorial", Address: "/manual/tutorial"}}}}},
		{Title: "Guides", Topics: []manual.Topic{
			{Links: []manual.Link{{Words: "Grafana", Address: "/manual/guides/grafana"}}},
			{Title: "Run", Links: []manual.Link{{Words: "Install", Address: "/manual/guides/install"}, {Words: "Backup", Address: "/manual/guides/backup"}}},
		}},
	}
	if !reflect.DeepEqual(page.Chapters, want) {
		t.Errorf("chapters: %+v", page.Chapters)
	}
}

func sample() *manual.Manual {
	return manual.New(fstest.MapFS{
		"README.md":           {Data: []byte("# Manual\nRestore a backup.\n")},
		"guides/backup.md":    {Data: []byte("# Backup\nCopies.\n## Restore\nRun it.\n## Limits\nOne at a time.\n")},
		"guides/limits.md":    {Data: []byte("# Limits\nAfter a restore of\na backup.\n```\nset client.queue_full=1\n```\n")},
		"reference/limits.md": {Data: []byte("# All limits\n| Key |\n|---|\n| `org.queue` |\n")},
	})
}

func TestCellsAndPicturesSuitSmallScreens(t *testing.T) {
	page := render(t, "page", "# Page\n| Key | \"Size\" |\n|---|---|\n| a | 1 |\n\n![A plan](images/plan.svg)\n")
	for _, want := range []string{`<td data-column="&quot;Size&quot;">1</td>`, `<a href="/manual/images/plan.svg"><img src="/manual/images/plan.svg"`} {
		if !strings.Contains(string(page.HTML), want) {
			t.Errorf("%s is missing from %s", want, page.HTML)
		}
	}
}

func TestSearch(t *testing.T) {
	m := sample()
	for query, want := range map[string][]string{
		"RESTORE  backup":   {"/manual/guides/backup#restore", "/manual/guides/limits"},
		"backup":            {"/manual/guides/backup", "/manual/guides/limits"},
		"client.queue_full": {"/manual/guides/limits"},
		"org.queue":         {"/manual/reference/limits"},
		"restore nothing":   nil,
		".*":                nil,
		"\xff":              nil,
		" ":                 nil,
	} {
		results, err := m.Search(query)
		var got []string
		for _, result := range results {
			got = append(got, result.Address)
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%q finds %v, %v; want %v", query, got, err, want)
		}
	}
	for _, query := range []string{strings.Repeat("a", 201), strings.Repeat("a ", 11)} {
		if _, err := m.Search(query); errs.CodeOf(err) != errs.Invalid {
			t.Errorf("a long query: %v", err)
		}
	}
}

func TestSearchKnowsOtherFormsOfAWord(t *testing.T) {
	m := manual.New(fstest.MapFS{
		"design/why.md":    {Data: []byte("# Why\nA WebSocket is a WebSocket.")},
		"reference/all.md": {Data: []byte("# All\nAn organisation's policy limits the bytes of a message over WebSocket, and we rotate keys.")},
	})
	for _, query := range []string{"websockets", "Organizations", "policies", "rotating", "maximum message size"} {
		results, err := m.Search(query)
		if err != nil || len(results) == 0 || results[0].Page != "reference/all" {
			t.Errorf("%q finds %v, %v", query, results, err)
		}
	}
}

func TestSearchMatchesWholeWords(t *testing.T) {
	m := manual.New(fstest.MapFS{
		"guides/export.md": {Data: []byte("# Export\nSupport can import a portable report. Exchange the port, port, port, port, port.")},
		"guides/server.md": {Data: []byte("# Server\nIt runs.\n## Ports\nStop it before changing a key.")},
		"guides/other.md":  {Data: []byte("# Support\nExports and exchanges are reported.")},
	})
	for query, want := range map[string][]string{
		"port":         {"guides/server", "guides/export"},
		"change port?": {"guides/server"},
		"stopped keys": {"guides/server"},
		"porta":        {"guides/export"},
		"xport":        nil,
	} {
		results, err := m.Search(query)
		var got []string
		for _, result := range results {
			got = append(got, result.Page)
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%q finds %v, %v; want %v", query, got, err, want)
		}
	}
	if manual.HasWords("Support access", "port") || !manual.HasWords("Firmware files", "firmw file") {
		t.Error("HasWords does not match the beginnings of words")
	}
}

func TestExcerpt(t *testing.T) {
	filler := strings.Repeat("x ", 50)
	m := manual.New(fstest.MapFS{"page.md": {Data: []byte("# Page\n" + filler + "*Needle* " + filler)}})
	results, err := m.Search("needle")
	if err != nil || len(results) != 1 {
		t.Fatal(results, err)
	}
	want := "… " + strings.Repeat("x ", 8) + "Needle " + strings.Repeat("x ", 21) + "…"
	var words []string
	for _, word := range results[0].Excerpt() {
		if word.Matches != (word.Text == "Needle") {
			t.Errorf("the word %+v", word)
		}
		words = append(words, word.Text)
	}
	if got := strings.Join(words, " "); got != want {
		t.Errorf("the excerpt is %q", got)
	}
}

func TestFind(t *testing.T) {
	m := sample()
	for name, want := range map[string][]string{
		"Backup":                {"guides/backup"},
		"docs/guides/backup.md": {"guides/backup"},
		"limits":                {"guides/limits", "reference/limits"},
		"guides":                nil,
	} {
		if got, err := m.Find(name); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s finds %v, %v", name, got, err)
		}
	}
	for _, name := range []string{"", "guides", "../README", "guides//backup"} {
		if _, err := m.Page(name); errs.CodeOf(err) != errs.NotFound {
			t.Errorf("the page %q: %v", name, err)
		}
	}
}
