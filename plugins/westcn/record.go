package main

import (
	"fmt"
	"hash/fnv"
	"net/url"
	"strconv"
	"strings"

	"portolan/records"
)

// lines maps Portolan's line codes to West.cn's.
var lines = map[string]string{
	"default": "", "CT": "LTEL", "CU": "LCNC", "CMCC": "LMOB", "CNEdu": "LEDU", "OverSea": "LFOR", "LSEO": "LSEO",
}

// item is a record as the service lists it.
type item struct {
	ID, TTL, Level, Pause   number
	Item, Type, Value, Line string
}

func (it item) record(zone string) records.Record {
	record := records.Record{
		Name: zone, Type: it.Type, Line: it.Line, TTL: uint32(it.TTL), Content: it.Value, Paused: it.Pause == 1,
	}
	if it.Item != "@" && it.Item != "" {
		record.Name = it.Item + "." + zone
	}
	for ours, theirs := range lines {
		if theirs == it.Line {
			record.Line = ours
		}
	}
	if it.Type == "MX" {
		record.Content = fmt.Sprint(it.Level, " ", it.Value)
	}
	record.ID = listed{it.ID.String(), fingerprint(record), record.Paused}.String()
	return record
}

// listed is a record's state at the time it was listed. It is encoded in the record's ID. The API has one action to
// change the value and another to pause or resume. With this state, an update can skip the action that would change
// nothing.
type listed struct {
	id, fingerprint string
	paused          bool
}

func (l listed) String() string { return fmt.Sprintf("%s-%s-%t", l.id, l.fingerprint, l.paused) }

func listedAs(record records.Record) listed {
	id, rest, _ := strings.Cut(record.ID, "-")
	fingerprint, paused, _ := strings.Cut(rest, "-")
	return listed{id, fingerprint, paused == "true"}
}

// fingerprint returns a hash of the record's TTL and content.
func fingerprint(record records.Record) string {
	content := record.Content
	if record.Type != "TXT" {
		content = strings.ToLower(strings.TrimSuffix(content, "."))
	}
	hash := fnv.New64a()
	fmt.Fprint(hash, record.TTL, " ", content)
	return strconv.FormatUint(hash.Sum64(), 36)
}

// relative returns a name relative to its zone, with "@" for the apex, as West.cn writes it.
func relative(name, zone string) string {
	if name == zone {
		return "@"
	}
	return strings.TrimSuffix(name, "."+zone)
}

// parameters returns the form fields for adding or updating a record, or an error if West.cn cannot store the record.
func parameters(record records.Record) (url.Values, error) {
	value, level := record.Content, "10"
	switch record.Type {
	case "MX":
		level, value, _ = strings.Cut(value, " ")
		if preference, _ := strconv.Atoi(level); preference < 1 || preference > 100 {
			return nil, records.Invalid("West.cn takes MX preferences from 1 to 100, not " + level)
		}
	case "TXT":
		isOdd := func(char rune) bool { return char < ' ' || char > '~' || char == '"' || char == '\\' }
		if strings.ContainsFunc(value, isOdd) || strings.TrimSpace(value) != value {
			return nil, records.Invalid("West.cn may not keep this text: " +
				"use printable ASCII without quotation marks, backslashes and spaces at the ends")
		}
	}
	return url.Values{
		"type":  {record.Type},
		"value": {value},
		"level": {level},
		"ttl":   {number(record.TTL).String()},
		"line":  {lines[record.Line]},
	}, nil
}
