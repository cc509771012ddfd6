// Portolan plugin for the DNS of West.cn (API version 2).
//
// client.go sends the requests and interprets their errors. gbk.go converts to and from GBK, the API's encoding.
// record.go translates records.
package main

import (
	"cmp"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"portolan/records"
)

type provider struct{ client }

func init() { records.Register(&provider{}) }

// A plugin needs a main function, which never runs.
func main() {}

func (p *provider) Describe() (records.Service, error) {
	if _, ok := toGBK(p.Username); !ok {
		return records.Service{}, records.Invalid("`username` has a character that GBK, the API's encoding, does not have")
	}
	isDefault := func(code string) bool { return code == "default" }
	return records.Service{
		RecordTypes: []string{"A", "AAAA", "CNAME", "MX", "TXT"},
		MinTTL:      60,
		MaxTTL:      86400,
		Lines:       slices.DeleteFunc(slices.Sorted(maps.Keys(lines)), isDefault),
		PlainTXT:    true,
		CanPause:    true,
	}, nil
}

func (p *provider) ListZones() (names []string, _ error) {
	for index := 1; ; index++ {
		found, err := list[struct{ Domain string }](&p.client, "getdomains", url.Values{}, "page", index)
		for _, zone := range found.Items {
			names = append(names, zone.Domain)
		}
		if !found.hasNext {
			return names, err
		}
	}
}

func (p *provider) FindZone(string) (string, error) { return "", nil }

func (p *provider) ListRecords(zone records.Zone, name, cursor string) (records.Page, error) {
	index, err := strconv.Atoi(cmp.Or(cursor, "1"))
	if err != nil {
		return records.Page{}, records.Invalid(cursor + " is not a cursor of this list")
	}
	form := url.Values{"domain": {zone.Name}}
	// Do not filter by host for the apex, wildcards and international names: how the API's filter treats them is
	// unknown.
	label := relative(name, zone.Name)
	if name != "" && !strings.ContainsAny(label, "@*") && !strings.Contains(label, "xn--") {
		form.Set("host", label)
	}
	found, err := list[item](&p.client, "getdnsrecord", form, "pageno", index)
	if err != nil {
		return records.Page{}, err
	}
	total := uint32(*found.Total)
	page := records.Page{Total: &total}
	for _, it := range found.Items {
		page.Records = append(page.Records, it.record(zone.Name))
	}
	if found.hasNext {
		page.Next = strconv.Itoa(index + 1)
	}
	return page, nil
}

func (p *provider) CheckRecords(wanted []records.Record) (objections []records.Objection) {
	for index, record := range wanted {
		if _, err := parameters(record); err != nil {
			objections = append(objections, records.Objection{Index: uint32(index), Reason: err.Error()})
		}
	}
	return objections
}

func (p *provider) AddRecord(zone records.Zone, record records.Record) error {
	form, err := parameters(record)
	if err != nil {
		return err
	}
	form.Set("domain", zone.Name)
	form.Set("host", relative(record.Name, zone.Name))
	var added struct{ ID number }
	if err := p.call("adddnsrecord", form, &added); err != nil || !record.Paused {
		return err
	}
	return halfMade(p.pause(zone, added.ID.String(), true))
}

func (p *provider) UpdateRecord(zone records.Zone, record records.Record) error {
	before := listedAs(record)
	if before.fingerprint == fingerprint(record) && before.paused != record.Paused {
		return p.pause(zone, before.id, record.Paused)
	}
	form, err := parameters(record)
	if err != nil {
		return err
	}
	form.Set("domain", zone.Name)
	form.Set("id", before.id)
	if err := p.call("moddnsrecord", form, nil); err != nil || before.paused == record.Paused {
		return err
	}
	return halfMade(p.pause(zone, before.id, record.Paused))
}

func (p *provider) DeleteRecord(zone records.Zone, record records.Record) error {
	return p.call("deldnsrecord", url.Values{"domain": {zone.Name}, "id": {listedAs(record).id}}, nil)
}

func (p *provider) pause(zone records.Zone, id string, paused bool) error {
	value := "0"
	if paused {
		value = "1"
	}
	return p.call("pause", url.Values{"domain": {zone.Name}, "id": {id}, "val": {value}}, nil)
}

// halfMade turns the error of a pause or resume that follows a successful write into a plain error, so that the host
// does not conclude that nothing was changed.
func halfMade(err error) error {
	if err == nil {
		return nil
	}
	return errors.New("the record is written, but not yet paused or resumed: " + err.Error())
}
