package twin

import (
	"context"
	"math"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A configuration holds all active definitions of an organisation. It is immutable.
type configuration struct {
	version version
	topics  *mapping.Table
	models  map[string]*model
	sources map[string]source // of the models; only in a cluster
}

// A source is an active type, in a form that can be sent to another node.
type source struct {
	Activated int64
	Type      Type
	Items     map[Kind]map[string]Item
	Contents  map[string]string // of its schemas, which the encoding of an Item leaves out
}

func (s *Service) readSources(ctx context.Context, org auth.OrgID) (map[string]source, error) {
	return store.Read(store.ForOrg(ctx, string(org)), s.DB, func(tx *store.Tx) (map[string]source, error) {
		activated, err := activeTypes(ctx, tx, org)
		if err != nil {
			return nil, err
		}
		all := map[string]source{}
		for typ, at := range activated {
			p, err := readActive(ctx, tx, org, typ)
			if err != nil {
				return nil, err
			}
			contents := map[string]string{}
			for id, schema := range p.items[Schema] {
				contents[id] = schema.Content
			}
			all[typ] = source{at, p.Type, p.items, contents}
		}
		return all, nil
	})
}

// compile compiles the active types. It skips a type that no longer compiles, so that the others keep working.
func (s *Service) compile(org auth.OrgID, sources map[string]source) map[string]*model {
	models := make(map[string]*model, len(sources))
	for typ, from := range sources {
		p := parts{Type: from.Type, items: from.Items}
		p.Type.Type = typ
		for id, schema := range p.items[Schema] {
			schema.Content = from.Contents[id]
			p.items[Schema][id] = schema
		}
		m, err := p.compiled(from.Activated, everyView, math.MaxInt)
		if err != nil {
			s.Log.Error("an active configuration cannot be used", "org", string(org), "type", typ, "err", err)
			continue
		}
		models[typ] = m
	}
	return models
}

// configurationOf returns the organisation's configuration. It reuses known, which may be nil, if that is up to date.
func (s *Service) configurationOf(ctx context.Context, org auth.OrgID, v version, known *configuration) (*configuration, error) {
	topics, err := s.topics(ctx, org)
	if err != nil {
		return nil, err
	}
	if known != nil && known.version == v && known.topics.Equal(topics) {
		return known, nil
	}
	sources, err := s.readSources(ctx, org)
	if err != nil {
		return nil, err
	}
	c := &configuration{version: v, topics: topics, models: s.compile(org, sources)}
	if s.Dial != nil {
		c.sources = sources
	}
	s.noteFootprints(org, c.models)
	return c, nil
}

// suitsLeaders reports whether each state follows from the events of one partition. Otherwise the feeds
// must take turns, so that a state's last notice has its last value. Each worker on a leader compiles its own models,
// and has no decoders.
func (c *configuration) suitsLeaders(partitions int) bool {
	size := 0
	for _, m := range c.models {
		size += m.size
	}
	return c.topics.OnlyStandard() && len(c.topics.Decoders()) == 0 && !composes(c.models) && size <= maxOrgMemory/partitions
}
