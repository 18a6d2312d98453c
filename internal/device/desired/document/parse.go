package document

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// Limits of one object.
const (
	MaxBytes  = 64 << 10     // as compact JSON
	MaxText   = 4 * MaxBytes // as it is written, with its indentation
	maxValues = 4000         // with objects and the elements of arrays
	maxDepth  = 10
	maxKey    = 128 // bytes

	maxNumber   = 100 // characters
	maxExponent = 300 // within the range of every parser's floating-point numbers
)

// ErrTooLarge is wrapped by the errors about the size of an object.
var ErrTooLarge = errors.New("too large")

func tooLarge(what string, has, most int) error {
	message := "the state has " + strconv.Itoa(has) + " " + what + ", and may have " + strconv.Itoa(most) + "; distribute larger data as an artifact"
	return errs.Wrap(errs.Invalid, ErrTooLarge, message)
}

// Parse reads a JSON object and checks its limits. Its nulls are kept, so that it can be a patch.
func Parse(text []byte) (Object, error) {
	f, err := ParseField(text)
	if err != nil {
		return nil, err
	}
	if !f.IsObject() {
		return nil, errs.E(errs.Invalid, `the state must be a JSON object, such as {"interval": 30}`)
	}
	return f.Object, nil
}

// ParseField is Parse for any JSON value.
func ParseField(text []byte) (Field, error) {
	if len(text) > MaxText {
		return Field{}, tooLarge("bytes of text", len(text), MaxText)
	}
	if !utf8.Valid(text) {
		return Field{}, errs.E(errs.Invalid, "the state is not valid UTF-8")
	}
	err := json.Unmarshal(text, new(json.RawMessage))
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		before := text[:max(syntax.Offset-1, 0)]
		line, column := 1+bytes.Count(before, []byte("\n")), len(before)-bytes.LastIndexByte(before, '\n')
		return Field{}, errs.E(errs.Invalid, "the state is not valid JSON in line %d, column %d", line, column)
	}
	p := parser{tokens: json.NewDecoder(bytes.NewReader(text))}
	p.tokens.UseNumber()
	f, err := p.field(nil, 1)
	if err != nil {
		return Field{}, err
	}
	if p.values > maxValues {
		return Field{}, tooLarge("values", p.values, maxValues)
	}
	if size := len(f.JSON()); size > MaxBytes {
		return Field{}, tooLarge("bytes", size, MaxBytes)
	}
	return f, nil
}

// Check checks the limits of an object that was put together from others.
func (o Object) Check() error {
	_, err := Parse(o.JSON())
	return err
}

// A parser reads JSON whose syntax is known to be valid.
type parser struct {
	tokens *json.Decoder
	values int
}

func (p *parser) field(path Path, depth int) (Field, error) {
	token, err := p.tokens.Token()
	if err != nil {
		return Field{}, err
	}
	if depth > 1 {
		p.values++
	}
	switch token := token.(type) {
	case json.Delim:
		if depth > maxDepth {
			return Field{}, errs.E(errs.Invalid, "%s is nested too deeply; the limit is %d levels", path.quoted(), maxDepth)
		}
		if token == '[' {
			return p.array(path, depth)
		}
		return p.object(path, depth)
	case json.Number:
		return Field{Value: string(token)}, checkNumber(path, token)
	default:
		return Field{Value: string(Encode(token))}, nil
	}
}

func checkNumber(path Path, n json.Number) error {
	_, power, scientific := strings.Cut(strings.ToLower(string(n)), "e")
	exponent, err := strconv.Atoi(power)
	if len(n) > maxNumber || scientific && (err != nil || exponent > maxExponent || exponent < -maxExponent) {
		where := ""
		if len(path) > 0 {
			where = path.quoted() + ": "
		}
		return errs.E(errs.Invalid, "%sa number may have %d characters and an exponent up to %d", where, maxNumber, maxExponent)
	}
	return nil
}

func (p *parser) object(path Path, depth int) (Field, error) {
	o := Object{}
	for p.tokens.More() {
		token, err := p.tokens.Token()
		if err != nil {
			return Field{}, err
		}
		key, _ := token.(string)
		at := slices.Concat(path, Path{key})
		if key == "" || len(key) > maxKey || strings.ContainsFunc(key, unicode.IsControl) {
			return Field{}, errs.E(errs.Invalid, "%s: a key must have 1 to %d bytes, and no control characters", at.quoted(), maxKey)
		}
		if _, twice := o[key]; twice {
			return Field{}, errs.E(errs.Invalid, "the key %s appears twice", at.quoted())
		}
		o[key], err = p.field(at, depth+1)
		if err != nil {
			return Field{}, err
		}
	}
	_, err := p.tokens.Token() // the closing brace
	return Field{Object: o}, err
}

func (p *parser) array(path Path, depth int) (Field, error) {
	var elements []string
	for p.tokens.More() {
		f, err := p.field(path, depth+1)
		if err != nil {
			return Field{}, err
		}
		elements = append(elements, string(f.JSON()))
	}
	_, err := p.tokens.Token() // the closing bracket
	return Field{Value: "[" + strings.Join(elements, ",") + "]"}, err
}
