// Package remote lets another process talk to the places of backups, and compress and
// encrypt their bulk. That process gets public keys only, and can ask for nothing.
package remote

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"sync"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/operations/backup/archive"
	"github.com/keepmq/keepmq/internal/operations/backup/place"
)

type none struct{}

type object struct {
	Name      string
	Data      []byte
	Recipient string // to encrypt Data to
	Missing   bool
	Locked    bool // against deletion
}

const (
	open    rpc.Method[place.Access, none] = "place.open"
	put     rpc.Method[object, none]       = "place.put"
	encrypt rpc.Method[object, int64]      = "place.encrypt"
	get     rpc.Method[string, object]     = "place.get"
	list    rpc.Method[string, []string]   = "place.list"
	remove  rpc.Method[string, object]     = "place.delete"
)

// Open is place.Open in the process that dial reaches. The result is an archive.Encrypter.
func Open(ctx context.Context, dial rpc.Dial, a place.Access) (place.Place, error) {
	nc, err := dial(ctx)
	if err != nil {
		return nil, err
	}
	conn := rpc.Open(nc, nil)
	if _, err := open.Call(ctx, conn, a); err != nil {
		conn.Close()
		return nil, err
	}
	return client{conn}, nil
}

type client struct{ conn *rpc.Conn }

var _ archive.Encrypter = client{}

func (c client) Put(ctx context.Context, name string, data []byte) error {
	_, err := put.Call(ctx, c.conn, object{Name: name, Data: data})
	return err
}

func (c client) PutChunk(ctx context.Context, name string, plain []byte, recipient string) (int64, error) {
	return encrypt.Call(ctx, c.conn, object{Name: name, Data: plain, Recipient: recipient})
}

func (c client) Get(ctx context.Context, name string) ([]byte, error) {
	o, err := get.Call(ctx, c.conn, name)
	if o.Missing {
		return nil, &fs.PathError{Op: "get", Path: name, Err: fs.ErrNotExist}
	}
	return o.Data, err
}

func (c client) List(ctx context.Context, dir string) ([]string, error) {
	return list.Call(ctx, c.conn, dir)
}

func (c client) Delete(ctx context.Context, name string) error {
	o, err := remove.Call(ctx, c.conn, name)
	if o.Locked {
		return &fs.PathError{Op: "delete", Path: name, Err: place.ErrLocked}
	}
	return err
}

func (c client) Close() error { return c.conn.Close() }

// A placeSession is the server's end of one Open.
type placeSession struct {
	mu    sync.Mutex // a place takes one call at a time
	place place.Place
}

func handle[In, Out any](v *placeSession, mux *rpc.Mux, m rpc.Method[In, Out], fn func(context.Context, In) (Out, error)) {
	m.Handle(mux, func(ctx context.Context, in In) (out Out, _ error) {
		v.mu.Lock()
		defer v.mu.Unlock()
		if (v.place == nil) != (string(m) == string(open)) {
			return out, errs.E(errs.Invalid, "a place must be opened first, and once")
		}
		return fn(ctx, in)
	})
}

// Serve serves one Open until nc closes.
func Serve(ctx context.Context, nc net.Conn) {
	life, cancel := context.WithCancel(ctx)
	v, m := new(placeSession), new(rpc.Mux)
	handle(v, m, open, func(_ context.Context, a place.Access) (none, error) {
		p, err := place.Open(life, a)
		if err == nil {
			v.place = p
		}
		return none{}, err
	})
	handle(v, m, put, func(ctx context.Context, o object) (none, error) { return none{}, v.place.Put(ctx, o.Name, o.Data) })
	handle(v, m, list, func(ctx context.Context, dir string) ([]string, error) { return v.place.List(ctx, dir) })
	handle(v, m, remove, func(ctx context.Context, name string) (object, error) {
		err := v.place.Delete(ctx, name)
		if errors.Is(err, place.ErrLocked) {
			return object{Locked: true}, nil
		}
		return object{}, err
	})
	handle(v, m, encrypt, func(ctx context.Context, o object) (int64, error) {
		return archive.PutChunk(ctx, v.place, o.Name, o.Data, o.Recipient)
	})
	handle(v, m, get, func(ctx context.Context, name string) (object, error) {
		data, err := v.place.Get(ctx, name)
		if errors.Is(err, fs.ErrNotExist) {
			return object{Missing: true}, nil
		}
		return object{Data: data}, err
	})
	conn := rpc.Open(nc, m)
	<-conn.Done()
	cancel()
	conn.Wait()
	if v.place != nil {
		v.place.Close()
	}
}
