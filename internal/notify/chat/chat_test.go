package chat

import (
	"encoding/json"
	"mime"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/require"
)

const link = "https://mq.example.org/alarms/abc?org=acme00"

func write(t *testing.T, f Format, m Message, body any) Request {
	t.Helper()
	r, err := f.Write(m)
	require.OK(t, err)
	if body != nil {
		if err := json.Unmarshal([]byte(r.Body), body); err != nil {
			t.Fatalf("%s: %v", f, err)
		}
	}
	return r
}

type textObject struct{ Type, Text string }

type slackMessage struct {
	Text   string
	Blocks []struct {
		Type     string
		Text     textObject
		Elements []textObject
	}
}

type discordMessage struct {
	Embeds []struct {
		Title, Description, URL string
		Footer                  struct{ Text string }
	}
	AllowedMentions struct{ Parse []string } `json:"allowed_mentions"`
}

type teamsMessage struct {
	Type        string
	Attachments []struct {
		ContentType string
		Content     struct {
			Version string
			Body    []struct {
				Type    string
				Inlines []struct{ Type, Text string }
			}
			Actions []struct{ Type, URL string }
		}
	}
}

func TestFormats(t *testing.T) {
	m := Message{Title: "Alarm: Kühl on fridge:a_1, celsius 9.5", Text: "celsius above 8", Footer: "Acme", Tone: Urgent, Link: link}
	var s slackMessage
	write(t, Slack, m, &s)
	if s.Text != m.Title || s.Blocks[0].Text.Text != m.Title || s.Blocks[1].Text.Text != m.Text || s.Blocks[2].Elements[1].Text != "<"+link+"|"+linkLabel+">" {
		t.Errorf("Slack: %+v", s)
	}
	var d discordMessage
	write(t, Discord, m, &d)
	if e := d.Embeds[0]; e.Title != `Alarm: Kühl on fridge:a\_1, celsius 9.5` || e.Description != m.Text || e.URL != link {
		t.Errorf("Discord: %+v", d)
	}
	var c teamsMessage
	write(t, Teams, m, &c)
	card := c.Attachments[0].Content
	if c.Type != "message" || card.Version != "1.4" || card.Body[0].Inlines[0].Text != m.Title || card.Actions[0].URL != link {
		t.Errorf("Teams: %+v", c)
	}
	n := write(t, Ntfy, m, nil)
	title, err := new(mime.WordDecoder).DecodeHeader(n.Header["X-Title"])
	if err != nil || title != m.Title || n.Body != "celsius above 8\nAcme" || n.Header["X-Click"] != link || n.Header["X-Priority"] != "4" {
		t.Errorf("ntfy: %+v, %v", n, err)
	}
}

func within(t *testing.T, what, s string, limit int) {
	t.Helper()
	if n := len(utf16.Encode([]rune(s))); n == 0 || n > limit {
		t.Errorf("%s has %d characters, want 1 to %d", what, n, limit)
	}
}

// Whatever a device or a tenant writes, every service accepts the message and shows it as text.
func FuzzWrite(f *testing.F) {
	for _, s := range []string{
		"@everyone @here <@&1> <!channel> <#C1> <at>Ann</at>", "[click](https://example.com) **bold** ||hidden|| `code`", `\[a\](b)`,
		"a\r\nX-Attach: https://example.com", "=?utf-8?q?a=0Ab?=", "{{{DATE(2017-02-14T06:00:00Z)}}", "\xff\x00",
		strings.Repeat("x", 151), strings.Repeat("*", 5000), strings.Repeat("&", 5000), strings.Repeat("😀", 5000), strings.Repeat("語", 9000),
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		m := Message{Title: "A" + text, Text: "B" + text, Footer: "C" + text}
		var s slackMessage
		var d discordMessage
		var c teamsMessage
		card, n := write(t, Teams, m, &c), write(t, Ntfy, m, nil)
		for _, r := range []Request{write(t, Slack, m, &s), write(t, Discord, m, &d), card, n} {
			body := strings.ReplaceAll(r.Body, "http://adaptivecards.io", "")
			for _, active := range []string{"@everyone", "@here", "<@", "<!", "<#", "<at>", "://", "{{DATE"} {
				if strings.Contains(body, active) {
					t.Errorf("%s is in %.300s", active, body)
				}
			}
		}

		within(t, "Slack's header", s.Blocks[0].Text.Text, 150)
		within(t, "Slack's section", s.Blocks[1].Text.Text, 3000)
		if strings.ContainsAny(s.Text, "<>") || s.Blocks[1].Text.Type != "plain_text" {
			t.Errorf("Slack gets markup: %+v", s)
		}

		e := d.Embeds[0]
		within(t, "Discord's title", e.Title, 256)
		within(t, "Discord's description", e.Description, 4096)
		within(t, "Discord's embed", e.Title+e.Description+e.Footer.Text, 6000)
		unescaped := strings.NewReplacer(`\\`, "", `\*`, "", `\[`, "", `\|`, "", "\\`", "").Replace(e.Description)
		if strings.ContainsAny(unescaped, "*[|`") || d.AllowedMentions.Parse == nil {
			t.Errorf("Discord gets markup: %+v", d)
		}

		if len(card.Body) > 28_000 || c.Attachments[0].Content.Body[1].Type != "RichTextBlock" {
			t.Errorf("Teams gets %d bytes: %.300s", len(card.Body), card.Body)
		}

		if len(n.Body) >= 4096 || !utf8.ValidString(n.Body) || strings.ContainsAny(n.Header["X-Title"], " \r\n") {
			t.Errorf("ntfy gets %d bytes and %v", len(n.Body), n.Header)
		}
	})
}

func TestAddresses(t *testing.T) {
	for address, want := range map[string]Format{
		"https://hooks.slack.com/services/T/B/x":             Slack,
		"https://hooks.slack.com/triggers/T/1/x":             "", // a workflow takes any JSON
		"https://discord.com/api/webhooks/1/x":               Discord,
		"https://discord.com.example.org/api/webhooks/1/x":   "",
		"https://example.org/hooks.slack.com/services/T/B/x": "",
	} {
		if got, _ := Detect(address); got != want {
			t.Errorf("%s: %q, want %q", address, got, want)
		}
	}
	if got := Discord.Address("https://discord.com/api/webhooks/1/x?thread_id=2"); !strings.HasSuffix(got, "/1/x?thread_id=2&wait=true") {
		t.Error(got)
	}
}

// Discord refuses an embed whose URL has a host without a dot: bugsink 280, alertmanager-discord 19.
func TestDiscordLeavesOutBareHosts(t *testing.T) {
	for link, want := range map[string]bool{"https://localhost:8443/a": false, "https://raspberrypi/a.b": false, "https://mq.example.org/a": true} {
		r, err := Discord.Write(Message{Title: "a", Link: link})
		if err != nil || strings.Contains(r.Body, `"url"`) != want {
			t.Errorf("%s: %s, %v", link, r.Body, err)
		}
	}
}

func TestTrialAccountIsExplained(t *testing.T) {
	if got := (Destination{Format: SMS}).Explain(400, []byte(`{"code": 572006}`)); !strings.Contains(got.Reason, "paid account") {
		t.Errorf("%+v", got)
	}
}
