package jsonata

func keys(r *run, a arguments) any {
	var found sequence
	seen := map[string]bool{}
	r.leaves(a[0], func(x any) {
		for name := range r.entries(x) {
			if !seen[name] {
				seen[name], found = true, r.push(found, name)
			}
		}
	})
	return found
}

func lookup(r *run, a arguments) any {
	if a[1] == nothing {
		return nothing
	}
	return r.find(field(a.text(1)), nil, a[0])
}

func spread(r *run, a arguments) any {
	var found []any
	r.leaves(a[0], func(x any) {
		if typeOf(x) != "object" {
			found = r.push(found, x)
		}
		for name, v := range r.entries(x) {
			found = r.push(found, r.newObject(name, v))
		}
	})
	if l, _ := asArray(a[0]); len(l) > 0 {
		return found
	}
	return sequence(found)
}

func merge(r *run, a arguments) any {
	all := r.newObject()
	for _, x := range elements(a[0]) {
		for name, v := range r.entries(x) {
			r.set(all, name, v)
		}
	}
	return all
}

func eachField(r *run, a arguments) any {
	var all sequence
	for name, x := range r.entries(a[0]) {
		if v := r.callback(a[1], x, name, a[0]); v != nothing {
			all = r.push(all, v)
		}
	}
	return all
}

func sift(r *run, a arguments) any {
	kept := r.newObject()
	for name, x := range r.entries(a[0]) {
		if r.truth(r.callback(a[1], x, name, a[0])) {
			r.set(kept, name, x)
		}
	}
	if len(kept.names) == 0 {
		return nothing
	}
	return kept
}
