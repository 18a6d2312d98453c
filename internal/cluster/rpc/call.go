package rpc

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/base/errs"
)

const (
	window   = 512 << 10 // bytes of a stream that may be ahead of its consumer
	maxCalls = 1 << 16   // handlers running for one connection
)

// An outgoing is a call made by this end.
type outgoing struct {
	ready   chan struct{}
	frames  []frame // guarded by Conn.mu
	waiting int     // bytes in frames; guarded by Conn.mu
}

// call makes a call and returns the body of its result. It passes the items of a
// stream to item, and gives up if that fails.
func (c *Conn) call(ctx context.Context, name string, in any, item func([]byte) error) ([]byte, error) {
	body, err := Marshal(in)
	if err != nil {
		return nil, err
	}
	o := &outgoing{ready: make(chan struct{}, 1)}
	c.mu.Lock()
	c.lastID++
	id := c.lastID
	c.calling[id] = o
	c.mu.Unlock()
	defer c.abandon(id)
	if err := c.send(ctx, frame{kindCall, id, name, body}); err != nil {
		return nil, err
	}
	for consumed := 0; ; {
		frames, err := c.await(ctx, o)
		if err != nil {
			return nil, err
		}
		for _, f := range frames {
			switch f.kind {
			case kindResult:
				return f.body, nil
			case kindError:
				return nil, parseFailure(f.body)
			}
			if err := item(f.body); err != nil {
				return nil, err
			}
			if consumed += f.size(); consumed >= window/2 {
				_ = c.post(frame{kind: kindCredit, id: id, body: must(Marshal(consumed))}) // await reports a closed connection
				consumed = 0
			}
		}
	}
}

func parseFailure(body []byte) error {
	if e, err := Unmarshal[Error](body); err == nil && e.Failed {
		return e.Err()
	}
	return errors.New("the peer sent a malformed error")
}

// await returns the frames that have arrived for o, possibly none.
func (c *Conn) await(ctx context.Context, o *outgoing) ([]frame, error) {
	select {
	case <-o.ready:
	case <-c.Done():
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	frames := o.frames
	o.frames, o.waiting = nil, 0
	if len(frames) == 0 {
		return nil, c.Err()
	}
	return frames, nil
}

// abandon cancels a call unless it has been answered.
func (c *Conn) abandon(id uint64) {
	c.mu.Lock()
	_, running := c.calling[id]
	delete(c.calling, id)
	c.mu.Unlock()
	if running {
		_ = c.post(frame{kind: kindCancel, id: id}) // closing cancels it too
	}
}

func (c *Conn) receive(f frame) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	o := c.calling[f.id]
	switch {
	case o == nil:
		return nil
	case f.kind != kindItem:
		delete(c.calling, f.id)
	case o.waiting >= window:
		return errors.New("the peer ignores flow control")
	}
	o.frames = append(o.frames, f)
	o.waiting += f.size()
	signal(o.ready)
	return nil
}

// An incoming is a call served by this end.
type incoming struct {
	c        *Conn
	id       uint64
	cancel   context.CancelFunc
	ahead    atomic.Int64 // bytes sent and not yet consumed
	credited chan struct{}
}

func failure(id uint64, err error) frame {
	return frame{kind: kindError, id: id, body: must(Marshal(ErrorOf(err)))}
}

func (c *Conn) serve(f frame) error {
	handle := c.mux.calls[f.name]
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.serving[f.id] != nil:
		return fmt.Errorf("call %d is already running", f.id)
	case c.closing:
		return c.post(failure(f.id, errs.Wrap(errs.Unavailable, ErrBroken, "another server node is stopping; try again")))
	case handle == nil:
		return c.post(failure(f.id, errs.Wrap(errs.Unavailable, ErrUnknownMethod, fmt.Sprintf("another server node does not support %q; upgrade it", f.name))))
	case len(c.serving) >= maxCalls:
		return c.post(failure(f.id, errs.E(errs.Unavailable, "another server node is busy with %d calls; try again", maxCalls)))
	}
	ctx, cancel := context.WithCancel(c.ctx)
	in := &incoming{c: c, id: f.id, cancel: cancel, credited: make(chan struct{}, 1)}
	c.serving[f.id] = in
	c.wg.Go(func() {
		defer cancel()
		body, err := handle(ctx, in, f.body)
		answer := frame{kind: kindResult, id: f.id, body: body}
		if err != nil {
			answer = failure(f.id, err)
		}
		_ = c.send(ctx, answer) // fails only if the caller has gone
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.serving, f.id)
	})
	return nil
}

// applyControlFrame applies a cancellation or a credit to a running handler.
func (c *Conn) applyControlFrame(f frame) error {
	c.mu.Lock()
	in := c.serving[f.id]
	c.mu.Unlock()
	if in == nil {
		return nil
	}
	if f.kind == kindCancel {
		in.cancel()
		return nil
	}
	n, err := Unmarshal[uint32](f.body)
	in.ahead.Add(-int64(n))
	signal(in.credited)
	return err
}

func (in *incoming) sendItem(ctx context.Context, item any) error {
	body, err := Marshal(item)
	if err != nil {
		return err
	}
	for in.ahead.Load() >= window {
		select {
		case <-in.credited:
		case <-ctx.Done():
			return in.c.ended(ctx)
		}
	}
	f := frame{kind: kindItem, id: in.id, body: body}
	in.ahead.Add(int64(f.size()))
	return in.c.send(ctx, f)
}
