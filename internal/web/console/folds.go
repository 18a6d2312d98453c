package console

import "slices"

// A form first shows at most seven fields. The others are marked as folded, and part "fields" puts them under "More settings".

// folded marks fields as rarely needed. Their fold opens if one of them has another value than usual.
func folded(fields ...input) []input {
	for i := range fields {
		fields[i].Folded = true
	}
	return fields
}

// foldNamed is folded for some fields of a form.
func foldNamed(form []input, names ...string) []input {
	for i, in := range form {
		form[i].Folded = in.Folded || slices.Contains(names, in.Name)
	}
	return form
}

// firstFields returns the fields that are not folded.
func firstFields(form []input) []input {
	return slices.DeleteFunc(slices.Clone(form), func(in input) bool { return in.Folded })
}

// A fold has the folded fields of a form: part "fold".
type fold struct {
	Summary string
	Fields  []input
}

func newFold(summary string, forms ...[]input) fold {
	return fold{summary, slices.DeleteFunc(slices.Concat(forms...), func(in input) bool { return !in.Folded })}
}

// Open reports whether a field has a value that the person should see.
func (f fold) Open() bool { return slices.ContainsFunc(f.Fields, input.isUnusual) }

func (in input) isUnusual() bool {
	isFirstChoice := len(in.Choices) > 0 && in.Value == in.Choices[0].Value
	return in.Value != "" && in.Value != in.Usual && !isFirstChoice
}

// Required reports whether the browser must insist on a value. The browser could not point to a field that is hidden.
func (in input) Required() bool { return !in.Optional && !in.Folded && in.When == "" && in.Does == "" }
