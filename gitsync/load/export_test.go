package load

import (
	"time"

	"github.com/mainstay-cluster/mainstay/gitsync/load/limits"
)

var (
	DecodeFile    = decodeFile
	DecodeContent = (*Loader).decodeContent
	Finish        = (*Loader).finish
)

// WithRuleTime returns a Loader with another limit on the CPU time of CEL rules.
func WithRuleTime(limit time.Duration) *Loader { return &Loader{ruleTime: limit} }

// WithBudget returns a Loader with another budget.
func WithBudget(budget limits.Budget) *Loader { return &Loader{budget: budget} }
