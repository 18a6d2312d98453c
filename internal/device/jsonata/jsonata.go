// Package jsonata evaluates JSONata, the query language for JSON.
//
// Tenants write the expressions and devices send the values, so every evaluation is
// bounded in steps, memory and depth. The same input always gives the same result: there
// is no clock and no randomness. docs/reference/device-state.md lists what is missing.
//
// Inside the package an error unwinds as a panic of type failure, as in text/template.
// Compile and Eval turn it back into an error.
package jsonata

import (
	"errors"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/regexcost"
)

// MaxLength is the most bytes an expression may have.
const MaxLength = 4096

// Nothing is what an expression yields that finds no value. It is not null, which is nil.
type Nothing struct{}

// Unreadable is a document that may have fields, but could not be parsed. Looking for one fails with Err.
type Unreadable struct {
	Value any // of $: its text, or Nothing
	Err   error
}

// ErrTooMuch is returned for an evaluation that needs more steps or memory than it may.
var ErrTooMuch = errors.New("the expression needs too much time or memory")

// An Expression is compiled. It may be used by any number of goroutines.
type Expression struct {
	root   node
	paths  []Path
	size   int
	exact  bool
	inputs []Input // of a formula
}

// bytesPerByte is about the most memory that one byte of an expression compiles to.
const bytesPerByte = 100

// Size returns about the most bytes that the compiled expression takes.
func (e *Expression) Size() int { return e.size }

// A Path is a property of a variable that an expression reads, as far as its names are
// known: $event.d.t is {"event", ["d", "t"]}.
type Path struct {
	Variable string
	Names    []string
}

// Paths returns what the expression reads.
func (e *Expression) Paths() []Path { return e.paths }

// Compile reads an expression, which may use the given variables and those it sets itself.
func Compile(text string, variables ...string) (*Expression, error) {
	return compile(text, &parser{}, variables)
}

// CompileExact is Compile for an expression that never rounds an integer. The numbers in its documents
// must come from Number, and its results may have a json.Number.
func CompileExact(text string, variables ...string) (*Expression, error) {
	return compile(text, &parser{exact: true}, variables)
}

func compile(text string, p *parser, variables []string) (_ *Expression, err error) {
	if len(text) > MaxLength {
		return nil, fmt.Errorf("an expression must have at most %d bytes, has %d", MaxLength, len(text))
	}
	tokens, err := split(text)
	if err != nil {
		return nil, err
	}
	defer catch(&err)
	p.tokens, p.names = tokens, &names{}
	root := p.expression(0)
	if t := p.peek(); t.kind != end {
		panic(t.unexpected())
	}
	size := len(text)*bytesPerByte + p.compiled*regexcost.BytesPerPart
	return &Expression{root: root, paths: p.resolve(variables), size: size, exact: p.exact, inputs: p.inputs}, nil
}

// Eval returns what the expression yields, and takes what that costs from b. Values are
// those of encoding/json: nil, bool, float64, string, []any and map[string]any. It does
// not change them.
func (e *Expression) Eval(b *Budget, variables map[string]any) (any, error) {
	return e.EvalAt(b, variables, nothing)
}

// EvalAt is Eval with a document, to which names without a variable refer.
func (e *Expression) EvalAt(b *Budget, variables map[string]any, context any) (_ any, err error) {
	defer catch(&err)
	r := &run{Budget: b, variables: variables, root: context, exact: e.exact}
	if document, ok := context.(Unreadable); ok {
		r.root, r.unreadable = document.Value, document.Err
	}
	return r.export(r.eval(e.root, &scope{}, r.root)), nil
}

// A failure carries an error up to Compile or Eval.
type failure struct{ err error }

func fail(format string, args ...any) failure { return failure{fmt.Errorf(format, args...)} }

// errInternal reports a bug in this package, which must not stop the server for everyone.
var errInternal = errors.New("internal error in the expression evaluator")

func catch(err *error) {
	switch p := recover().(type) {
	case nil:
	case failure:
		*err = p.err
	default:
		*err = fmt.Errorf("%w: %v", errInternal, p)
	}
}
