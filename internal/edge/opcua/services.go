package opcua

import (
	"bytes"
	"context"
	"errors"

	"github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"
)

const (
	// perRequest is the most nodes that a request names. A server may allow fewer.
	perRequest = 100
	// maxValue is the size in bytes of the largest value that a point may have.
	maxValue = 64 << 10
	// maxReferences is how many references of one node are read.
	maxReferences = 10_000
	// maxBrowseBytes limits the total size of the answers that are read about one node.
	maxBrowseBytes = 4 << 20
)

var errShort = errors.New("the server's answer does not fit the request")

// readLimits asks how many nodes a request may name. Some servers hang up on more.
func (s *session) readLimits(ctx context.Context) error {
	for node, limit := range map[uint32]*int{
		id.Server_ServerCapabilities_OperationLimits_MaxNodesPerRead:          &s.perRead,
		id.Server_ServerCapabilities_OperationLimits_MaxMonitoredItemsPerCall: &s.perMonitor,
	} {
		v, err := s.readAttribute(ctx, standardNode(node), ua.AttributeIDValue)
		if err != nil {
			return err
		}
		if n := v.scalar(ua.TypeIDUint32).uint32(); n > 0 && n < perRequest {
			*limit = int(n)
		}
	}
	return nil
}

// readAttribute reads one attribute of any size. A refusal becomes the value's status.
func (s *session) readAttribute(ctx context.Context, node *ua.NodeID, attribute ua.AttributeID) (dataValue, error) {
	values, err := s.readOnce(ctx, []*ua.NodeID{node}, attribute)
	if err != nil {
		return dataValue{status: refusal(err)}, ignoreRefusal(err)
	}
	return values[0], nil
}

// read returns the values of nodes, in as many requests as the server needs. A value that is
// too large for the server or for the agent gets the status BadResponseTooLarge.
func (s *session) read(ctx context.Context, nodes []*ua.NodeID) ([]dataValue, error) {
	var all []dataValue
	size := s.perRead
	for len(nodes) > 0 {
		size = min(size, len(nodes))
		values, err := s.readOnce(ctx, nodes[:size], ua.AttributeIDValue)
		status := refusal(err)
		switch {
		case tooLarge(status) && size > 1:
			size /= 2
			if status == ua.StatusBadTooManyOperations {
				s.perRead = size
			}
			continue
		case tooLarge(status):
			values = []dataValue{{status: ua.StatusBadResponseTooLarge}}
		case err != nil:
			return nil, err
		}
		for _, v := range values {
			all = append(all, v.detached())
		}
		nodes = nodes[size:]
		size = min(2*size, s.perRead)
	}
	return all, nil
}

// detached returns the value without a reference to its message, and within maxValue.
func (v dataValue) detached() dataValue {
	if len(v.variant) > maxValue {
		v.variant, v.status = nil, ua.StatusBadResponseTooLarge
	}
	v.variant = bytes.Clone(v.variant)
	return v
}

func (s *session) readOnce(ctx context.Context, nodes []*ua.NodeID, attribute ua.AttributeID) ([]dataValue, error) {
	request := &ua.ReadRequest{TimestampsToReturn: ua.TimestampsToReturnBoth}
	for _, node := range nodes {
		request.NodesToRead = append(request.NodesToRead, attributeOf(node, attribute))
	}
	r, err := s.call(ctx, request, id.ReadResponse_Encoding_DefaultBinary)
	if err != nil {
		return nil, err
	}
	values := make([]dataValue, 0, len(nodes))
	r.array(len(nodes), func() { values = append(values, r.dataValue(0)) })
	if r.err != nil {
		return nil, r.err
	}
	if len(values) != len(nodes) {
		return nil, errShort
	}
	return values, nil
}

func attributeOf(node *ua.NodeID, attribute ua.AttributeID) *ua.ReadValueID {
	return &ua.ReadValueID{NodeID: node, AttributeID: attribute, DataEncoding: &ua.QualifiedName{}}
}

// A reference is the target of a reference between nodes.
type reference struct {
	node  *ua.NodeID
	name  string
	class ua.NodeClass
}

// browse returns a node's references of one type and its subtypes, except those to other
// servers. If there are too many, it returns the first ones and a refusedError.
func (s *session) browse(ctx context.Context, node *ua.NodeID, kind uint32, direction ua.BrowseDirection) ([]reference, error) {
	r, err := s.call(ctx, &ua.BrowseRequest{
		View:                          &ua.ViewDescription{ViewID: standardNode(0)},
		RequestedMaxReferencesPerNode: 500,
		NodesToBrowse: []*ua.BrowseDescription{{
			NodeID: node, BrowseDirection: direction, ReferenceTypeID: standardNode(kind),
			IncludeSubtypes: true, ResultMask: uint32(ua.BrowseResultMaskAll),
		}},
	}, id.BrowseResponse_Encoding_DefaultBinary)
	var all []reference
	size := 0
	for pages := 1; err == nil; pages++ {
		size += len(r.rest)
		var next []byte
		all, next, err = s.appendReferences(all, r)
		if err != nil || len(next) == 0 {
			break
		}
		// A server has few continuation points, so an unfinished one is released.
		release := len(all) >= maxReferences || pages == maxReferences || size > maxBrowseBytes
		request := &ua.BrowseNextRequest{ContinuationPoints: [][]byte{next}, ReleaseContinuationPoints: release}
		r, err = s.call(ctx, request, id.BrowseNextResponse_Encoding_DefaultBinary)
		if release && err == nil {
			return all, refusedError{ua.StatusBadResponseTooLarge}
		}
	}
	return all, err
}

// appendReferences decodes the answer to Browse or BrowseNext for one node.
func (s *session) appendReferences(all []reference, r *reader) (_ []reference, next []byte, err error) {
	if r.length() != 1 {
		return all, nil, errShort
	}
	if status := r.status(); !good(status) {
		return all, nil, refusedError{code(status)}
	}
	next = r.bytes()
	r.array(len(r.rest), func() {
		r.nodeID() // the reference's type
		r.byte()   // its direction
		target := r.expandedNodeID()
		name := r.qualifiedName()
		r.localizedText() // the display name
		class := ua.NodeClass(r.uint32())
		r.expandedNodeID() // the target's type
		if node := s.localNode(target); node != nil && len(all) < maxReferences {
			all = append(all, reference{node: node, name: name, class: class})
		}
	})
	return all, next, r.err
}

// follow returns the target of a node's first reference of a type, or nil if there is none.
func (s *session) follow(ctx context.Context, node *ua.NodeID, kind uint32, direction ua.BrowseDirection) (*ua.NodeID, error) {
	references, err := s.browse(ctx, node, kind, direction)
	if ignoreRefusal(err) != nil {
		return nil, err
	}
	if len(references) == 0 {
		return nil, nil
	}
	return references[0].node, nil
}
