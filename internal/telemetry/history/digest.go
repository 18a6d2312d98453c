package history

import (
	"strings"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const digestBits = 4096

// A Digest says which names a batch of readings may have. It is a Bloom filter with one hash, so
// its size does not depend on the batch.
type Digest [digestBits / 8]byte

// DigestOf returns the Digest of a batch.
func DigestOf(readings []tsdb.Reading) *Digest {
	d := new(Digest)
	for i := range readings {
		d.add(readings[i].Channel)
		if source := readings[i].Source; i == 0 || source != readings[i-1].Source {
			d.add(source)
			d.add(source[:strings.IndexByte(source, ':')+1])
		}
	}
	return d
}

func (d *Digest) add(name string) {
	bit := tsdb.PartitionOf(name, digestBits)
	d[bit/8] |= 1 << (bit % 8)
}

// MayHave reports whether the batch may have a channel, a source or, for "TYPE:", a device of a type.
func (d *Digest) MayHave(name string) bool {
	bit := tsdb.PartitionOf(name, digestBits)
	return d[bit/8]&(1<<(bit%8)) != 0
}

// OnDigest is OnReadings for the batches that other nodes have recorded.
func (s *Service) OnDigest(fn func(auth.OrgID, *Digest)) { s.onDigest.Store(&fn) }
