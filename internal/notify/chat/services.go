package chat

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"

	"github.com/keepmq/keepmq/internal/base/safetext"
)

// The services refuse a whole message if one part is too long.
const (
	slackHeader        = 150
	slackText          = 3000
	discordTitle       = 256
	discordDescription = 4096
	teamsText          = 5000 // a card may have 28 KB
	ntfyBytes          = 4000 // from 4,096 bytes on, a message becomes an attachment
	shortText          = 250  // other titles, and footers
)

// slack writes Block Kit for an incoming webhook.
func slack(m Message) (Request, error) {
	plain := func(s string, limit int) object {
		return object{"type": "plain_text", "text": fit(s, limit, verbatim), "emoji": false}
	}
	blocks := []object{{"type": "header", "text": plain(m.Title, slackHeader)}}
	if m.Text != "" {
		blocks = append(blocks, object{"type": "section", "text": plain(m.Text, slackText)})
	}
	var footer []object
	if m.Footer != "" {
		footer = append(footer, plain(m.Footer, shortText))
	}
	for _, link := range m.links() {
		// A button would need an app that answers interactions.
		footer = append(footer, object{"type": "mrkdwn", "text": "<" + fit(link.url, slackText/2, escapeSlack) + "|" + link.label + ">"})
	}
	if footer != nil {
		blocks = append(blocks, object{"type": "context", "elements": footer})
	}
	// text is what a phone's notification shows.
	return jsonRequest(object{"text": fit(m.Title, slackText, escapeSlack), "mrkdwn": false, "unfurl_links": false, "unfurl_media": false, "blocks": blocks})
}

func escapeSlack(c rune) string {
	switch c {
	case '&':
		return "&amp;"
	case '<':
		return "&lt;"
	case '>':
		return "&gt;"
	}
	return string(c)
}

var teamsColors = map[Tone]string{Info: "Default", Warning: "Warning", Urgent: "Attention", Good: "Good"}

// teams writes an Adaptive Card for a workflow that is triggered by a Teams webhook request.
// A TextBlock would read Markdown, and a TextRun does not. Workflows show no card above version 1.4.
func teams(m Message) (Request, error) {
	var body []object
	add := func(text string, limit int, run object) {
		if text == "" {
			return
		}
		run["type"], run["text"] = "TextRun", fit(text, limit, verbatim)
		body = append(body, object{"type": "RichTextBlock", "inlines": []object{run}})
	}
	add(m.Title, shortText, object{"size": "Medium", "weight": "Bolder", "color": teamsColors[m.Tone]})
	add(m.Text, teamsText, object{})
	add(m.Footer, shortText, object{"size": "Small", "isSubtle": true})
	card := object{"$schema": "http://adaptivecards.io/schemas/adaptive-card.json", "type": "AdaptiveCard", "version": "1.4", "body": body}
	var actions []object
	for _, link := range m.links() {
		actions = append(actions, object{"type": "Action.OpenUrl", "title": link.label, "url": link.url})
	}
	if actions != nil {
		card["actions"] = actions
	}
	attachment := object{"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": nil, "content": card}
	return jsonRequest(object{"type": "message", "attachments": []object{attachment}})
}

var discordColors = map[Tone]int{Info: 0x6b7280, Warning: 0xd97706, Urgent: 0xdc2626, Good: 0x16a34a}

// discord writes one embed. Its parts stay below the 6,000 characters of a message.
func discord(m Message) (Request, error) {
	embed := object{"title": fit(m.Title, discordTitle, escapeDiscord), "color": discordColors[m.Tone]}
	if m.Text != "" {
		embed["description"] = fit(m.Text, discordDescription, escapeDiscord)
	}
	if m.Footer != "" {
		embed["footer"] = object{"text": fit(m.Footer, shortText, verbatim)} // it has no Markdown
	}
	if hasDottedHost(m.Link) { // for another, such as localhost, Discord refuses the whole message
		embed["url"] = m.Link
	}
	if m.Acknowledge != "" {
		// A link within an embed gets no preview.
		embed["fields"] = []object{{"name": "Action", "value": "[" + acknowledgeLabel + "](" + m.Acknowledge + ")"}}
	}
	return jsonRequest(object{"embeds": []object{embed}, "allowed_mentions": object{"parse": []string{}}})
}

func hasDottedHost(link string) bool {
	u, err := url.Parse(link)
	return err == nil && strings.Contains(strings.Trim(u.Hostname(), "."), ".")
}

// explainDiscord recognises a deleted webhook. Discord restricts senders that go on using one.
func explainDiscord(status int, body []byte) Failure {
	const unknownWebhook = 10015
	var answer struct {
		Code int `json:"code"`
	}
	if status != http.StatusNotFound || json.Unmarshal(body, &answer) != nil || answer.Code != unknownWebhook {
		return Failure{}
	}
	return Failure{Reason: "the webhook was deleted in Discord; create another there, and give the contact its URL", Final: true, Gone: true}
}

func escapeDiscord(c rune) string {
	if strings.ContainsRune("\\*_~`|[]>#", c) {
		return `\` + string(c)
	}
	return string(c)
}

var (
	ntfyPriorities = map[Tone]string{Info: "2", Warning: "3", Urgent: "4", Good: "3"}
	ntfyTags       = map[Tone]string{Info: "information_source", Warning: "warning", Urgent: "rotating_light", Good: "white_check_mark"}
)

// ntfy writes plain text for a topic's URL, with the rest in headers.
func ntfy(m Message) (Request, error) {
	title := base64.StdEncoding.EncodeToString([]byte(fit(m.Title, shortText, verbatim)))
	header := map[string]string{
		"Content-Type": "text/plain; charset=utf-8",
		"X-Title":      "=?UTF-8?B?" + title + "?=", // RFC 2047, which ntfy decodes
		"X-Priority":   ntfyPriorities[m.Tone],
		"X-Tags":       ntfyTags[m.Tone],
	}
	if m.Link != "" {
		header["X-Click"] = m.Link
	}
	if m.Acknowledge != "" {
		// The quotes keep a comma or semicolon in the address from ending the action.
		header["X-Actions"] = "view, " + acknowledgeLabel + `, "` + m.Acknowledge + `"`
	}
	return Request{Body: safetext.Ellipsis(strings.TrimSpace(m.Text+"\n"+m.Footer), ntfyBytes), Header: header}, nil
}
