package api

import (
	"github.com/danielgtaylor/huma/v2"

	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// sendWarnings is the middleware that puts the warnings of a request into the headers of its answer.
func sendWarnings(c huma.Context, next func(huma.Context)) {
	if resource.IsApplying(c.Context()) { // the apply collects them
		next(c)
		return
	}
	ctx, warnings := warning.Collect(c.Context())
	next(warningContext{innerContext: huma.WithContext(c, ctx), warnings: warnings})
}

// warnOfCondition is the middleware that warns of an unknown name in the parameter where, on the first page.
func (s *server) warnOfCondition(c huma.Context, next func(huma.Context)) {
	if where := c.Query("where"); where != "" && c.Query("after") == "" {
		ctx, warnings := warning.Collect(c.Context())
		s.registry.Devices.WarnOfCondition(ctx, actorOf(ctx), auth.OrgID(c.Param("org")), where)
		warnings.WriteHeaders(c.AppendHeader)
	}
	next(c)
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
