// Package notify makes a plugin of a notifier. wit/notify.wit has the rules, and defines every field.
//
// Its structs have the fields of that file in the same order, which is how they reach the daemon: do not change them.
package notify

import "time"

// Notifier delivers alarms to a service.
type Notifier interface {
	// Describe says what the service takes. It sends nothing.
	Describe() (Service, error)
	// Deliver sends one notification. Return the error of a request, wrapped or not, or one of this package. After any
	// other, it is unknown whether the notification has arrived.
	Deliver(notification Notification) error
}

var registered Notifier

// Register makes a notifier the plugin. Call it in an init function, with a pointer: the settings are decoded into it
// with encoding/json, so its fields hold the defaults.
func Register(notifier Notifier) { registered = notifier }

// State says whether alarms have begun or ended.
type State uint8

const (
	Firing State = iota
	Resolved
)

// Label is a name and its value.
type Label struct{ Name, Value string }

// Alarm is one trouble.
type Alarm struct {
	Subject string
	Summary string
	SinceMs uint64
	Labels  []Label
}

// Notification has alarms of one kind and state.
type Notification struct {
	Webhook string
	State   State
	Kind    string
	Alarms  []Alarm
	Omitted uint32
	Text    string // All of it, for people.
}

// Pace is how fast a service takes messages.
type Pace struct {
	Burst      uint32
	IntervalMs uint32
	Scope      string
}

// Service describes a service.
type Service struct {
	Grouped      bool
	Pace         *Pace
	MaxTextBytes *uint32
}

// Permanent is a failure that a repetition would have, too.
type Permanent string

func (e Permanent) Error() string { return string(e) }

// Transient says that the notification has not arrived, and may do so later.
type Transient string

func (e Transient) Error() string { return string(e) }

// Throttled says that the service wants a pause. RetryAfter is zero if it has not said how long.
type Throttled struct {
	Message    string
	RetryAfter time.Duration
}

func (e Throttled) Error() string { return e.Message }
