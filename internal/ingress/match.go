package ingress

// Match selects the requests that meet all of its conditions. The zero value matches every request.
type Match struct {
	Path    Path    `json:"path,omitzero"`
	Method  string  `json:"method,omitempty"`  // "" for every method
	Headers []Value `json:"headers,omitempty"` // names are case-insensitive
	Query   []Value `json:"query,omitempty"`   // only the first parameter of each name is compared

	Condition *Condition `json:"condition,omitempty"`
}

// Path matches the path of a request's URL, without the query. The zero value matches every path.
type Path struct {
	Type PathType `json:"type,omitempty"`
	// Value has no escapes, and begins with a slash. For a Prefix it has no trailing slash, unless it is just "/".
	Value string `json:"value,omitempty"`
}

// PathType says how the Value of a Path is compared.
type PathType string

// Types of a Path.
const (
	Exact  PathType = "Exact"  // the whole path, case-sensitive
	Prefix PathType = "Prefix" // whole elements: /a matches /a, /a/ and /a/b, and not /ab
	Begins PathType = "Begins" // characters: /a also matches /ab; older routers match every path
	Regex  PathType = "Regex"  // Go's syntax; not anchored implicitly, so package rules adds the anchors
)

// Value matches a header or a query parameter.
type Value struct {
	Name  string `json:"name"`
	Value string `json:"value"`
	Regex bool   `json:"regex,omitempty"` // Value is a regular expression for the whole value
}

// Condition is an expression about a request.
type Condition struct {
	Type  ConditionType `json:"type"`
	Of    []Condition   `json:"of,omitempty"`   // the operands of All, Any and Not
	Name  string        `json:"name,omitempty"` // of the header or the query parameter
	Value string        `json:"value,omitempty"`
	Regex bool          `json:"regex,omitempty"` // Value is a regular expression, which is not anchored
}

// ConditionType says what a Condition tests.
type ConditionType string

// Types of a Condition.
const (
	All        ConditionType = "All"
	Any        ConditionType = "Any"
	Not        ConditionType = "Not"
	HostIs     ConditionType = "Host" // in lower case, without a port
	PathIs     ConditionType = "Path" // decoded
	PathBegins ConditionType = "PathPrefix"
	MethodIs   ConditionType = "Method"
	HeaderIs   ConditionType = "Header" // any of its values
	QueryIs    ConditionType = "Query"  // any of its values
	ClientIn   ConditionType = "Client" // Value is a CIDR
	UsesTLS    ConditionType = "TLS"
)
