package streammux

func (s *Session) queue(kind byte, st *stream, n int) {
	s.tail, s.tailAt = nil, len(s.pending)
	s.pending = be.AppendUint32(be.AppendUint64(append(s.pending, kind), st.id), uint32(n))
	if s.sending || s.closed {
		return
	}
	s.sending = true
	go s.send()
}

// queueData extends the last frame if it can.
func (s *Session) queueData(st *stream, b []byte) {
	if s.tail != st || len(s.pending)-s.tailAt-header+len(b) > maxData {
		s.queue(frameData, st, 0)
	}
	s.tail, s.pending = st, append(s.pending, b...)
	be.PutUint32(s.pending[s.tailAt+9:], uint32(len(s.pending)-s.tailAt-header))
}

// send sends the pending frames. It may wait, until the connection closes.
func (s *Session) send() {
	for batch := s.take(); len(batch) > 0; batch = s.take() {
		if _, err := s.nc.Write(batch); err != nil {
			s.close()
			return
		}
	}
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
