package streammux

// maxWrite is how much Flush gives the connection before it checks that it keeps up.
const maxWrite = 64 << 10

func (s *Session) queue(kind byte, st *stream, n int) {
	s.tail, s.tailAt = nil, len(s.pending)
	s.pending = be.AppendUint32(be.AppendUint64(append(s.pending, kind), st.id), uint32(n))
	if s.sending || s.closed {
		return
	}
	s.sending = true
	if s.wire != nil && s.wire.Polled() {
		s.wire.Later(s)
	} else {
		go s.send(nil)
	}
}

// queueData extends the last frame if it can.
func (s *Session) queueData(st *stream, b []byte) {
	if s.tail != st || len(s.pending)-s.tailAt-header+len(b) > maxData {
		s.queue(frameData, st, 0)
	}
	s.tail, s.pending = st, append(s.pending, b...)
	be.PutUint32(s.pending[s.tailAt+9:], uint32(len(s.pending)-s.tailAt-header))
}

// Flush is part of poll.Task. It sends the pending frames, and leaves them to a goroutine
// once the connection is full.
func (s *Session) Flush() {
	for batch := s.take(); len(batch) > 0; {
		s.wire.Inline(true)
		n, err := s.nc.Write(batch[:min(len(batch), maxWrite)])
		s.wire.Inline(false)
		switch batch = batch[n:]; {
		case err != nil:
			s.close()
			return
		case s.wire.Pending():
			go s.send(batch)
			return
		case len(batch) == 0:
			batch = s.take()
		}
	}
}

// send sends batch and then the pending frames. It may wait, until the connection closes.
func (s *Session) send(batch []byte) {
	var err error
	if s.wire != nil {
		err = s.wire.Drain()
	}
	for ; err == nil; batch = nil {
		if len(batch) == 0 {
			if batch = s.take(); len(batch) == 0 {
				return
			}
		}
		_, err = s.nc.Write(batch)
	}
	s.close()
}

// take returns the pending frames, which are valid until the next call. If there are
// none, the caller must stop sending.
func (s *Session) take() (batch []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, st := range s.crowded {
		st.changed.Broadcast()
	}
	batch, s.sending = s.pending, len(s.pending) > 0
	s.pending, s.spare, s.tail, s.crowded = s.spare[:0], batch, nil, nil
	return batch
}
