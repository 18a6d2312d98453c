package client

import (
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/base/background"
)

// A room is what the messages that wait for Receive take of memory. The reader alone
// adds to it.
type room struct {
	most  int64 // bytes; 0: no bound
	used  atomic.Int64
	freed background.Signal // has room for one
}

func newRoom(most int) *room { return &room{most: int64(most), freed: background.NewSignal()} }

// has reports whether n bytes more may wait. One message always may.
func (r *room) has(n int64) bool {
	used := r.used.Load()
	return r.most == 0 || used == 0 || used+n <= r.most
}

// free gives n bytes back.
func (r *room) free(n int64) {
	if n == 0 {
		return
	}
	r.used.Add(-n)
	r.freed.Notify()
}
