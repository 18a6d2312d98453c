package broker

import (
	"maps"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

// maxPosters bounds the clients whose rates one HTTP connection remembers.
const maxPosters = 256

// A posterRate counts what one client has sent over one HTTP connection.
type posterRate struct{ messages, bytes quota.Bucket }

// posterRates keeps the clients of one HTTP connection apart, so that a proxy's devices do not share one device's
// limit. It needs no lock, because the port speaks HTTP/1.1, whose requests follow each other.
type posterRates struct {
	byClient map[auth.Principal]*posterRate
	pace     *paceDetector // one for the whole connection, because a late answer delays all its requests; nil: nothing was posted yet
}

func (p *posterRates) paceDetector() *paceDetector {
	if p.pace == nil {
		p.pace = new(paceDetector)
	}
	return p.pace
}

// of returns the rate of a client that has authenticated.
func (p *posterRates) of(who auth.Principal) *posterRate {
	if rate := p.byClient[who]; rate != nil {
		return rate
	}
	if p.byClient == nil {
		p.byClient = map[auth.Principal]*posterRate{}
	}
	if len(p.byClient) >= maxPosters {
		p.makeRoom()
	}
	rate := new(posterRate)
	p.byClient[who] = rate
	return rate
}

// makeRoom forgets the idle clients, or all clients if too few are idle. That gives a client no more than a new connection would.
func (p *posterRates) makeRoom() {
	now := quota.Now()
	maps.DeleteFunc(p.byClient, func(_ auth.Principal, rate *posterRate) bool {
		return rate.messages.Full(now) && rate.bytes.Full(now)
	})
	if len(p.byClient) > maxPosters*3/4 {
		clear(p.byClient)
	}
}
