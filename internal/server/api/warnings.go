package api

import (
	"github.com/danielgtaylor/huma/v2"

	"github.com/keepmq/keepmq/internal/base/warning"
)

// sendWarnings is the middleware that puts the warnings of a change into the headers of its answer.
func sendWarnings(c huma.Context, next func(huma.Context)) {
	ctx, warnings := warning.Collect(c.Context())
	next(warningContext{innerContext: huma.WithContext(c, ctx), warnings: warnings})
}

// innerContext lets huma.Context be embedded, although it has a method Context.
type innerContext = huma.Context

type warningContext struct {
	innerContext
	warnings *warning.List
}

// SetStatus writes the warnings first, because it sends the headers.
func (c warningContext) SetStatus(code int) {
	c.warnings.WriteHeaders(c.AppendHeader)
	c.innerContext.SetStatus(code)
}

// Unwrap lets huma's adapter find the request.
func (c warningContext) Unwrap() huma.Context { return c.innerContext }
