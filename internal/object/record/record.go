// Package record reads and writes the typed facts that objects carry in an annotation, or in the message of a
// condition. Kubernetes' kinds have no field for them, and older servers would drop a new field. Package
// cluster/records lists them all. Start at Annotation.
package record

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Format converts between a value and its stored text. The zero value is JSON.
type Format[T any] struct {
	Syntax string // describes the text, such as "numbers, separated by commas"
	Print  func(T) string
	Parse  func(string) (T, error)
}

// Record is an Annotation or a Condition of any type.
type Record interface {
	fmt.Stringer
	// Place returns the key of the annotation, or the type of the condition.
	Place() (name string, inCondition bool)
	// Check returns the error of decoding a text.
	Check(text string) error
	// Layout returns the syntax of the text, and the type of the value.
	Layout() (syntax string, value reflect.Type)
}

// Layout implements Record.
func (f Format[T]) Layout() (syntax string, value reflect.Type) {
	if f.Parse == nil {
		return "JSON", reflect.TypeFor[T]()
	}
	return f.Syntax, reflect.TypeFor[T]()
}

// Encode returns the text of a value.
func (f Format[T]) Encode(value T) string {
	if f.Print != nil {
		return f.Print(value)
	}
	text, _ := json.Marshal(value) // it fails only for a time after the year 9999, and then there is no record
	return string(text)
}

// decode returns the zero value for an empty text, and with an error.
func (f Format[T]) decode(r Record, text string) (none T, err error) {
	if text == "" {
		return none, nil
	}
	var value T
	if f.Parse != nil {
		value, err = f.Parse(text)
	} else {
		err = json.Unmarshal([]byte(text), &value)
	}
	if err != nil {
		return none, fmt.Errorf("%s is unreadable: %w", r, err)
	}
	return value, nil
}

// Annotation is a record in an annotation.
type Annotation[T any] struct {
	Key string
	Format[T]
}

func (a *Annotation[T]) String() string { return "annotation " + a.Key }

// Place implements Record.
func (a *Annotation[T]) Place() (string, bool) { return a.Key, false }

// Decode returns the value of an annotation's text.
func (a *Annotation[T]) Decode(text string) (T, error) { return a.decode(a, text) }

// Check implements Record.
func (a *Annotation[T]) Check(text string) error {
	_, err := a.Decode(text)
	return err
}

// Has reports whether an object has the record.
func (a *Annotation[T]) Has(o metav1.Object) bool { return o.GetAnnotations()[a.Key] != "" }

// Get returns an object's record, or the zero value if it has none.
func (a *Annotation[T]) Get(o metav1.Object) (T, error) { return a.Decode(o.GetAnnotations()[a.Key]) }

// OrZero is like Get for callers that can do without an unreadable record. Health reports such a record.
func (a *Annotation[T]) OrZero(o metav1.Object) T {
	value, _ := a.Get(o)
	return value
}

// Set writes the record. It replaces the object's annotations, so o may be a shallow copy.
func (a *Annotation[T]) Set(o metav1.Object, value T) {
	annotations := map[string]string{}
	maps.Copy(annotations, o.GetAnnotations())
	annotations[a.Key] = a.Encode(value)
	o.SetAnnotations(annotations)
}

// Delete removes the record. Like Set, it accepts a shallow copy.
func (a *Annotation[T]) Delete(o metav1.Object) {
	if _, exists := o.GetAnnotations()[a.Key]; exists {
		annotations := maps.Clone(o.GetAnnotations())
		delete(annotations, a.Key)
		o.SetAnnotations(annotations)
	}
}

// Condition is a record in the message of a condition. Agents of all versions send these, so a format never changes.
type Condition[T any] struct {
	Type string
	Format[T]
}

func (c *Condition[T]) String() string { return "condition " + c.Type }

// Place implements Record.
func (c *Condition[T]) Place() (string, bool) { return c.Type, true }

// Decode returns the value of a condition's message, or the zero value if that is empty.
func (c *Condition[T]) Decode(message string) (T, error) { return c.decode(c, message) }

// Check implements Record.
func (c *Condition[T]) Check(message string) error {
	_, err := c.Decode(message)
	return err
}

// OrZero is like Decode for callers that can do without an unreadable record. Health reports such a record.
func (c *Condition[T]) OrZero(message string) T {
	value, _ := c.Decode(message)
	return value
}
