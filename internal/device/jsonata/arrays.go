package jsonata

import "slices"

func appendArrays(r *run, a arguments) any {
	switch nothing {
	case a[0]:
		return a[1]
	case a[1]:
		return a[0]
	}
	return r.push(r.push(nil, elements(a[0])...), elements(a[1])...)
}

func reverse(r *run, a arguments) any {
	all := r.push(nil, elements(a[0])...)
	slices.Reverse(all)
	return all
}

func distinct(r *run, a arguments) any {
	l, ok := asArray(a[0])
	if !ok {
		return a[0]
	}
	var all []any
	for _, x := range l {
		if !slices.ContainsFunc(all, func(y any) bool { return r.equal(x, y) }) {
			all = r.push(all, x)
		}
	}
	return all
}

func sortArray(r *run, a arguments) any {
	return mergeSort(r.push(nil, elements(a[0])...), func(x, y any) bool {
		if r.step(1); a[1] == nothing {
			return r.order(x, y) > 0
		}
		return r.truth(r.callback(a[1], x, y))
	})
}

// mergeSort sorts l in place, stably. It only ever asks whether an earlier element
// belongs after a later one, which is all that a JSONata comparator can answer.
func mergeSort[T any](l []T, after func(a, b T) bool) []T {
	if len(l) < 2 {
		return l
	}
	left, right := slices.Clone(mergeSort(l[:len(l)/2], after)), mergeSort(l[len(l)/2:], after)
	for i := 0; len(left) > 0; i++ {
		if len(right) > 0 && after(left[0], right[0]) {
			l[i], right = right[0], right[1:]
		} else {
			l[i], left = left[0], left[1:]
		}
	}
	return l
}

func zip(r *run, a arguments) any {
	var all []any
	for i := 0; ; i++ {
		var tuple []any
		for _, l := range a {
			if i >= len(elements(l)) {
				return all
			}
			tuple = r.push(tuple, elements(l)[i])
		}
		all = r.push(all, tuple)
	}
}

func mapArray(r *run, a arguments) any {
	var all sequence
	for i, x := range elements(a[0]) {
		if v := r.callback(a[1], x, float64(i), a[0]); v != nothing {
			all = r.push(all, v)
		}
	}
	return all
}

func filterArray(r *run, a arguments) any {
	var all sequence
	for i, x := range elements(a[0]) {
		if a[1] == nothing || r.truth(r.callback(a[1], x, float64(i), a[0])) {
			all = r.push(all, x)
		}
	}
	return all
}

func singleElement(r *run, a arguments) any {
	all := elements(filterArray(r, a))
	if len(all) != 1 {
		panic(fail("$single: %d values match, not exactly one", len(all)))
	}
	return all[0]
}

func reduce(r *run, a arguments) any {
	if a[1].(*function).arity < 2 {
		panic(fail("$reduce needs a function of at least two arguments"))
	}
	v := a[2]
	for i, x := range elements(a[0]) {
		if i == 0 && v == nothing {
			v = x
		} else {
			v = r.callback(a[1], v, x, float64(i), a[0])
		}
	}
	return v
}
