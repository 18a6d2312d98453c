package refusal

// A Drop is a message from or to a connected client that did not get through. It is for the client's owner.
type Drop struct {
	Org       string
	Principal string // as kind:org:id
	Client    string // the client identifier
	Outbound  bool   // the message was for the client, and not from it
	Topic     string // as the client names it; "": it is not known
	Reason    string
	Remedy    string // whole sentences
}
