package opcua

import (
	"context"
	"errors"
	"fmt"

	"github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"

	"github.com/keepmq/keepmq/internal/edge/plan"
)

const maxBrowsed = 10_000 // nodes

// Discover browses the Objects folder for variables with simple values. Unless the
// source says "none", it takes the best security on offer, and notes that and the server's
// fingerprint in s.Source. With an error it also returns what it has found until then.
func (s *Server) Discover(ctx context.Context) (found []plan.Finding, err error) {
	offered, err := s.endpoints(ctx)
	if err != nil {
		return nil, err
	}
	if offered[s.Source.Security] == nil && offered["sign"] != nil {
		s.Source.Security = "sign"
	} else if offered[s.Source.Security] == nil && s.Source.Username == "" {
		s.Source.Security = "none"
	}
	if e := offered[s.Source.Security]; e != nil && s.Source.Security != "none" {
		s.Source.Fingerprint = fingerprint(e)
	}
	c, err := s.connect(ctx, offered)
	if err != nil {
		return nil, err
	}
	defer hangUp(c)
	type branch struct {
		node *ua.NodeID
		path string
	}
	seen := map[string]bool{}
	for queue := []branch{{node: ua.NewNumericNodeID(0, id.ObjectsFolder)}}; len(queue) > 0; queue = queue[1:] {
		refs, err := c.Node(queue[0].node).References(ctx, id.HierarchicalReferences, ua.BrowseDirectionForward, ua.NodeClassObject|ua.NodeClassVariable, true)
		if err != nil {
			return found, err
		}
		for _, r := range refs {
			b := branch{ua.NewNodeIDFromExpandedNodeID(r.NodeID), queue[0].path + "." + r.BrowseName.Name}
			if b.node.Namespace() == 0 || seen[b.node.String()] { // 0 holds the server's own diagnostics
				continue
			}
			if len(seen) == maxBrowsed || len(found) == plan.MaxPoints {
				return found, errors.New("the server has more nodes than a device can read")
			}
			seen[b.node.String()] = true
			var value any
			if r.NodeClass == ua.NodeClassVariable {
				values, err := read(ctx, c, b.node)
				if err != nil {
					return found, err
				}
				value, _ = valueOf(values[0])
			}
			if value == nil {
				queue = append(queue, b)
			} else {
				found = append(found, plan.Finding{Name: b.path, Keys: fmt.Sprintf("node: %q", b.node), Value: value})
			}
		}
	}
	return found, nil
}
