package store

// A Priority says how much of a full disk's reserve a transaction may use.
type Priority byte

// The priorities.
const (
	// Routine work, such as counting, may use the first half of the reserve.
	Routine Priority = iota
	// Ordinary changes may use it too, and are refused once it is gone.
	Ordinary
	// Urgent changes take access away or lead up to that. They may use all of it.
	Urgent
)

// Raise raises the transaction's priority to at least p.
func (t *Tx) Raise(p Priority) { t.priority = max(t.priority, p) }

// Priority returns the transaction's priority.
func (t *Tx) Priority() Priority { return t.priority }
