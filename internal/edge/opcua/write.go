package opcua

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"

	"github.com/keepmq/keepmq/internal/edge/plan"
)

// typeNames are the built-in types that can be written, as a list of writable points calls them.
var typeNames = map[ua.TypeID]string{
	ua.TypeIDBoolean: "bool", ua.TypeIDSByte: "int8", ua.TypeIDByte: "uint8", ua.TypeIDInt16: "int16", ua.TypeIDUint16: "uint16",
	ua.TypeIDInt32: "int32", ua.TypeIDUint32: "uint32", ua.TypeIDInt64: "int64", ua.TypeIDUint64: "uint64",
	ua.TypeIDFloat: "float32", ua.TypeIDDouble: "float64",
}

// refusals are the results after which a write is certain not to have happened. After others,
// such as BadTimeout, the device behind the server may have the value.
var refusals = []ua.StatusCode{
	ua.StatusBadNotWritable, ua.StatusBadUserAccessDenied, ua.StatusBadTypeMismatch, ua.StatusBadOutOfRange,
	ua.StatusBadWriteNotSupported, ua.StatusBadNodeIDUnknown, ua.StatusBadNodeIDInvalid, ua.StatusBadAttributeIDInvalid,
	ua.StatusBadServiceUnsupported, ua.StatusBadSecurityModeInsufficient, ua.StatusBadTooManyOperations,
}

// An Output is a node that may be written. It has a session of its own, because the KeepMQ server
// chooses the security and the user of the sessions that read. Its session is never resumed.
type Output struct {
	*plan.Output
	session *session
	node    *ua.NodeID
}

// Output signs in, and finds a node. The caller must close the result.
func (s *Server) Output(ctx context.Context, o *plan.Output) (*Output, error) {
	offered, err := s.endpoints(ctx)
	if err != nil {
		return nil, err
	}
	c, err := s.credentials(offered)
	if err != nil {
		return nil, err
	}
	session, err := openSession(ctx, c)
	if err != nil {
		return nil, err
	}
	x := &Output{Output: o, session: session}
	session.namespaces, err = session.readNamespaces(ctx)
	if err == nil {
		x.node, err = parseNode(o.Point.Node, session.namespaces)
	}
	if err != nil {
		x.Close()
		return nil, err
	}
	return x, nil
}

// Close ends the session.
func (o *Output) Close() {
	if o.session.channel.broken {
		o.session.channel.close()
		return
	}
	o.session.close()
}

// Read returns the node's raw value.
func (o *Output) Read(ctx context.Context) (any, error) {
	if o.session.channel.broken {
		return nil, errors.New("the connection is lost")
	}
	v, err := o.session.readAttribute(ctx, o.node, ua.AttributeIDValue)
	if err != nil {
		return nil, err
	}
	return o.rawValue(v)
}

var errNoValue = errors.New("the node has no value")

// rawValue refuses a value that does not have the output's type.
func (o *Output) rawValue(v dataValue) (any, error) {
	if !good(v.status) {
		return nil, refusedError{v.status}
	}
	r := &reader{rest: v.variant}
	mask := r.byte()
	kind := ua.TypeID(mask & variantType)
	if kind == ua.TypeIDNull {
		return nil, errNoValue
	}
	if mask&ua.VariantArrayValues != 0 {
		return nil, errors.New("the node is an array, and only single values can be written")
	}
	if err := o.checkType(kind); err != nil {
		return nil, err
	}
	value, _ := new(flattener).scalar(r, kind)
	return value, r.err
}

func (o *Output) checkType(kind ua.TypeID) error {
	switch name := typeNames[kind]; name {
	case o.Point.Type:
		return nil
	case "":
		return errors.New("the node is neither a number nor a Boolean")
	default:
		return fmt.Errorf("the node has the type %s, and the list of writable points says %s", name, o.Point.Type)
	}
}

// inspect checks the node's type, and returns its value, or nil if it has none yet.
func (o *Output) inspect(ctx context.Context) (any, error) {
	value, err := o.Read(ctx)
	status := code(refusal(err))
	if !errors.Is(err, errNoValue) && status != ua.StatusBadWaitingForInitialData && status != ua.StatusUncertainInitialValue {
		return value, err
	}
	declared, err := o.session.readAttribute(ctx, o.node, ua.AttributeIDDataType)
	if err != nil {
		return nil, err
	}
	kind, err := newTypeCache(o.session).builtinOf(ctx, declared.scalar(ua.TypeIDNodeID).nodeID())
	if err != nil {
		return nil, err
	}
	return nil, o.checkType(kind)
}

// Write sends a raw value at most once, and returns the one before it. See plan.ErrUnconfirmed.
func (o *Output) Write(ctx context.Context, raw any, permit plan.Permit) (previous any, err error) {
	previous, err = o.inspect(ctx)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", o.Name, err)
	}
	variant, err := ua.NewVariant(typed(o.Point.Type, raw))
	if err != nil {
		return previous, err
	}
	// Many servers refuse a value that comes with a status or a timestamp.
	value := &ua.DataValue{EncodingMask: ua.DataValueValue, Value: variant}
	request := &ua.WriteRequest{NodesToWrite: []*ua.WriteValue{{NodeID: o.node, AttributeID: ua.AttributeIDValue, Value: value}}}
	channel := o.session.channel
	if time.Until(channel.renewAt) < time.Second { // sending must not wait for new keys
		if err := channel.requestToken(ctx, ua.SecurityTokenRequestTypeRenew); err != nil {
			return previous, err
		}
	}
	// Closing the connection must discard a request that has not arrived, also if the agent is
	// killed. The kernel would otherwise go on sending it for minutes, and it could arrive late.
	if c, ok := channel.conn.(*net.TCPConn); ok {
		_ = c.SetLinger(0) // on a closed connection, sending fails too
	}
	if err := permit.Check(); err != nil {
		return previous, err
	}
	err = o.send(ctx, request) // commit point
	switch {
	case err == nil:
		return previous, nil
	case slices.Contains(refusals, refusal(err)):
		return previous, fmt.Errorf("the OPC UA server refuses: %w", err)
	case refusal(err) == 0:
		channel.broken = true
		channel.conn.Close()
	}
	return previous, fmt.Errorf("%w: %w", plan.ErrUnconfirmed, err)
}

// send returns the result of a request for one node.
func (o *Output) send(ctx context.Context, request *ua.WriteRequest) error {
	r, err := o.session.call(ctx, request, id.WriteResponse_Encoding_DefaultBinary)
	if err != nil {
		return err
	}
	count, status := r.length(), r.status()
	if count != 1 || r.err != nil {
		return errShort
	}
	if !good(status) {
		return refusedError{code(status)}
	}
	return nil
}

// typed converts a raw value to the named Go type, which must be able to hold it.
func typed(name string, raw any) any {
	signed, _ := raw.(int64)
	unsigned, _ := raw.(uint64)
	number, _ := raw.(float64)
	switch name {
	case "int8":
		return int8(signed)
	case "int16":
		return int16(signed)
	case "int32":
		return int32(signed)
	case "uint8":
		return uint8(unsigned)
	case "uint16":
		return uint16(unsigned)
	case "uint32":
		return uint32(unsigned)
	case "float32":
		return plan.Narrow(number)
	}
	return raw
}
