// Package records makes a plugin of a DNS provider. wit/records.wit has the details.
//
// Its structs have the fields of that file in the same order, which is how they reach the daemon: do not change them.
package records

import (
	"fmt"

	"portolan/internal/abi"
)

// Provider is a DNS service that lists, adds, updates and deletes single records. Each call has a fresh instance.
//
// The daemon acts on a *Refusal, an Invalid and an error of a request, also if they are wrapped. Any other error counts
// as the status 500: a temporary failure of a read, and an unknown outcome of a write.
type Provider interface {
	// Describe checks the settings, and returns what the service supports with them. It sends no request.
	Describe() (Service, error)
	// ListZones returns the names of the account's zones.
	ListZones() ([]string, error)
	// FindZone returns the handle of a zone, such as its id at the service.
	FindZone(name string) (string, error)
	// ListRecords returns a page, the first one if the cursor is empty. With a name, only its records are needed.
	ListRecords(zone Zone, name, cursor string) (Page, error)
	// CheckRecords names the records that the service would refuse or store differently. It sends no request.
	CheckRecords(records []Record) []Objection
	// AddRecord adds a record, which has no ID yet.
	AddRecord(zone Zone, record Record) error
	// UpdateRecord sets Content, TTL, Weight and Paused of the record with this ID.
	UpdateRecord(zone Zone, record Record) error
	// DeleteRecord deletes the record with this ID.
	DeleteRecord(zone Zone, record Record) error
}

var registered Provider

// Register makes a provider the plugin. Call it in an init function, with a pointer: before each call, the settings
// of the binding are decoded into it with encoding/json.
func Register(provider Provider) { registered = provider }

// Service is what a service supports.
type Service struct {
	RecordTypes      []string // In upper case.
	MinTTL, MaxTTL   uint32   // In seconds. The daemon keeps TTLs within them.
	Lines            []string // The codes of the lines besides "default".
	NeedsDefaultLine bool     // Whether a record on such a line needs one on "default".
	SettleMs         uint32   // How long a list may still show the old state after a change.
	PlainTXT         bool     // Whether the service has TXT values without quotes and escapes.
	CanPause         bool     // Whether it can keep a record without serving it.
	Weights          *Weights // Nil if records have no weights.
}

// Weights are the weights that a service accepts.
type Weights struct {
	Min, Max uint32
	Implicit *uint32 // What the service lists for a record that was written without one, if anything.
}

// Zone is the zone that a call is about.
type Zone struct {
	Name   string
	Handle string // What FindZone has returned for it.
}

// Record is one record of a zone.
type Record struct {
	ID      string // The service's id, unique within the zone.
	Name    string // Absolute: www.example.com.
	Type    string
	Line    string  // "default", or one of Service.Lines.
	TTL     uint32  // In seconds.
	Content string  // As in a zone file: 10 mail.example.com.
	Weight  *uint32 // Its share of the answers. Only with Service.Weights.
	Paused  bool    // Whether it is kept but not served. Only with Service.CanPause.

	Attributes []Attribute // Only those that the manifest declares.
	Facts      Facts
}

// Attribute is something that the service stores with a record besides its data, such as a remark.
type Attribute struct {
	Name  string
	Value AttributeValue
}

// AttributeValue has exactly one of its fields. False and empty values mean that the record lacks the attribute.
type AttributeValue struct {
	_       abi.Variant
	Boolean *bool
	Text    *string
	Texts   *[]string
}

// Facts say how the service serves a record.
type Facts struct {
	Proxied     bool    // Whether clients get addresses of the service.
	ResolverTTL *uint32 // How long resolvers keep the answer, if TTL does not say that.
	Restriction *Restriction
}

// Restriction says in exactly one of its fields why the daemon cannot change a record.
type Restriction struct {
	_      abi.Variant
	Locked *string
	Alias  *string
}

// Page is a part of a list.
type Page struct {
	Records []Record
	Next    string  // The cursor of the next page; empty on the last one.
	Total   *uint32 // The number of records on all pages, if the service reports it.
}

// Objection says why the service cannot store a record.
type Objection struct {
	Index  uint32 // The record's position in the list, from 0.
	Reason string
}

// Invalid is the error for settings or a record that can never work.
type Invalid string

func (e Invalid) Error() string { return string(e) }

// Refusal is the error for a response that reports a failure.
type Refusal struct {
	Status     uint16 // The HTTP status, or the nearest one to the service's own code.
	Message    string // The service's own words.
	RetryAfter string // The value of that header, if there is one.
}

func (e *Refusal) Error() string {
	return fmt.Sprintf("the service answers %d: %s", e.Status, e.Message)
}
