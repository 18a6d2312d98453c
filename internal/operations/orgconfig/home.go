package orgconfig

import (
	"bytes"
	"maps"

	"github.com/keepmq/keepmq/internal/storage/resource"
)

// orgPlaceholder stands for the id with which a home's topics may begin, so that one file serves several homes.
const orgPlaceholder = "{org}"

// portable returns fields with the placeholder.
func (s *session) portable(k *kind, fields resource.Object) resource.Object {
	return s.replaceFirstLevel(k, fields, string(s.org), orgPlaceholder)
}

// concrete undoes portable.
func (s *session) concrete(k *kind, fields resource.Object) resource.Object {
	return s.replaceFirstLevel(k, fields, orgPlaceholder, string(s.org))
}

func (s *session) replaceFirstLevel(k *kind, fields resource.Object, from, to string) resource.Object {
	if !s.hemtjanst {
		return fields
	}
	out := maps.Clone(fields)
	for name, value := range fields {
		if name != k.Key && !listed(k.Secrets, name) {
			out[name] = bytes.ReplaceAll(value, []byte(`"`+from+"/"), []byte(`"`+to+"/"))
		}
	}
	return out
}
