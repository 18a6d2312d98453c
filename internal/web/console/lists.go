package console

import "strings"

// A listHead begins every page that lists things: part "list head". A template builds it, as in
//
//	{{template "list head" ((list . "Groups" "Devices that belong together.").Form "Add a group" (.May "group:write"))}}
type listHead struct {
	Page            any // given to the page's own "list actions" and "add form"
	Title, Sentence string
	Add             string // the words on the button; "": there is none
	Address         string // where the button leads; "": it opens the page's "add form"
	Open            bool   // that form is open from the start
}

func newListHead(page any, title, sentence string) listHead {
	return listHead{Page: page, Title: title, Sentence: sentence}
}

// Form adds a button that opens the page's "add form", if the person is allowed to use that.
func (h listHead) Form(words string, allowed bool) listHead {
	if allowed {
		h.Add = words
	}
	return h
}

// Link adds a button that leads to a page of the organisation or the server, if the person is allowed to use that.
func (h listHead) Link(words, path string, allowed bool) listHead {
	if !allowed {
		return h
	}
	h.Add, h.Address = words, path
	if page, ok := h.Page.(framed); ok && !strings.HasPrefix(path, "/server/") {
		h.Address = pageOf(path, page.around().Org.ID)
	}
	return h
}

// OpenIf opens the form, for a page that continues it or whose address fills it in. A refused form opens by itself.
func (h listHead) OpenIf(open bool) listHead {
	h.Open = open
	return h
}

func newEmpty(title, text string) empty { return empty{Title: title, Text: text} }
