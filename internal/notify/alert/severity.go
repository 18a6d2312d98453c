package alert

// A Severity is how much an alert matters.
type Severity string

// The severities, the least first.
const (
	Low    Severity = "low"    // worth a look some day
	Medium Severity = "medium" // worth a look today
	High   Severity = "high"   // somebody may be where they must not be
)

// SeverityOf returns how much the alerts of a rule matter.
func SeverityOf(rule string) Severity { return AboutRule(rule).Severity }

// Severity returns how much a matters.
func (a Alert) Severity() Severity { return SeverityOf(a.Rule) }

var ranks = map[Severity]int{Low: 1, Medium: 2, High: 3}

// AtLeast reports whether s matters as much as least.
func (s Severity) AtLeast(least Severity) bool { return ranks[s] >= ranks[least] }
