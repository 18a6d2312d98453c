package opcua

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"
)

// standardNode returns a node of namespace 0.
func standardNode(number uint32) *ua.NodeID { return ua.NewNumericNodeID(0, number) }

// standardID returns the number of a node of namespace 0, and 0 for any other node.
func standardID(node *ua.NodeID) uint32 {
	if node.Namespace() != 0 {
		return 0
	}
	return node.IntID()
}

// readNamespaces returns the server's namespace URIs by index, or none if it does not show them.
func (s *session) readNamespaces(ctx context.Context) ([]string, error) {
	nodes := []*ua.NodeID{standardNode(id.Server_NamespaceArray)}
	values, err := s.readOnce(ctx, nodes, ua.AttributeIDValue)
	if err != nil {
		return nil, err
	}
	r := &reader{rest: values[0].variant}
	if r.byte()&^ua.VariantArrayDimensions != ua.VariantArrayValues|byte(ua.TypeIDString) {
		return nil, nil
	}
	var uris []string
	r.array(1<<16, func() { uris = append(uris, r.string()) })
	return uris, r.err
}

// localNode returns a node with its namespace's index, or nil if the server does not have it.
func (s *session) localNode(x expandedNodeID) *ua.NodeID {
	if x.remote {
		return nil
	}
	if x.uri == "" {
		return x.node
	}
	index := slices.Index(s.namespaces, x.uri)
	if index < 0 || x.node.SetNamespace(uint16(index)) != nil {
		return nil
	}
	return x.node
}

var uriEscaper = strings.NewReplacer("%", "%25", ";", "%3B")

// formatNode writes a node ID with its namespace's URI, which stays when the indexes change.
func formatNode(node *ua.NodeID, namespaces []string) string {
	index := int(node.Namespace())
	if index == 0 || index >= len(namespaces) || namespaces[index] == "" || slices.Index(namespaces, namespaces[index]) != index {
		return node.String()
	}
	_, identifier, _ := strings.Cut(node.String(), ";")
	return "nsu=" + uriEscaper.Replace(namespaces[index]) + ";" + identifier
}

// parseNode reads the key "node" of a point.
func parseNode(text string, namespaces []string) (*ua.NodeID, error) {
	prefix, identifier, _ := strings.Cut(text, ";")
	if uri, ok := strings.CutPrefix(prefix, "nsu="); ok {
		index := slices.Index(namespaces, uri)
		if unescaped, err := url.PathUnescape(uri); index < 0 && err == nil {
			index = slices.Index(namespaces, unescaped)
		}
		if index < 0 {
			return nil, fmt.Errorf("the server has no namespace %s; keepmq edge discover shows the ones it has", uri)
		}
		text = fmt.Sprintf("ns=%d;%s", index, identifier)
	} else if !strings.HasPrefix(text, "ns=") {
		text = "ns=0;" + text
	}
	node, err := ua.ParseNodeID(text)
	if err != nil {
		return nil, fmt.Errorf("the node ID is not valid: %w", err)
	}
	return node, nil
}

// resolve returns a point's node. It refuses a node that is named by the index of a namespace
// which has since moved, because the index now stands for something else.
func (s *Server) resolve(text string, namespaces []string) (*ua.NodeID, error) {
	node, err := parseNode(text, namespaces)
	if err != nil {
		return nil, err
	}
	index := node.Namespace()
	if !strings.HasPrefix(text, "ns=") {
		return node, nil
	}
	current := ""
	if int(index) < len(namespaces) {
		current = namespaces[index]
	}
	first := s.firstURIs[index]
	if first == "" {
		s.firstURIs[index] = current
		return node, nil
	}
	if first != current && slices.Contains(namespaces, first) {
		return nil, fmt.Errorf("the server has renumbered its namespaces; write nsu=%s instead of ns=%d", uriEscaper.Replace(first), index)
	}
	return node, nil
}
