package nodestatus

import (
	"encoding/json"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/health"
)

// mark fills every field of a value. Each text and each key of a map names its path.
func mark(v reflect.Value, path string) {
	switch {
	case !v.CanSet():
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(7, 0)))
	case v.CanInt():
		v.SetInt(7)
	case v.CanUint():
		v.SetUint(7)
	case v.CanFloat():
		v.SetFloat(7)
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.String:
		v.SetString("MARK:" + path)
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		mark(v.Elem(), path)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		mark(v.Index(0), path)
	case v.Kind() == reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		mark(key, path)
		mark(value, path)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			mark(v.Field(i), strings.TrimPrefix(path+"."+v.Type().Field(i).Name, "."))
		}
	}
}

func markedStatus() *Status {
	s := new(Status)
	mark(reflect.ValueOf(s).Elem(), "")
	s.Problems[0].Severity = health.Alarm
	return s.judged()
}

func TestThePublicStatusHasExactlyTheListedTextsAndTheKinds(t *testing.T) {
	s := markedStatus()
	public := Public(s, "run it")
	encoded, err := json.Marshal(public)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, match := range regexp.MustCompile(`MARK:([\w.]+)`).FindAllStringSubmatch(string(encoded)+public.String(), -1) {
		got = append(got, match[1])
	}
	slices.Sort(got)
	want := slices.Sorted(slices.Values(append([]string{"Problems.Kind", "Findings.Kind"}, publicFields...)))
	if got = slices.Compact(got); !slices.Equal(got, want) {
		t.Errorf("the public status shows\n%v, want\n%v", got, want)
	}
	if !reflect.DeepEqual(s, markedStatus()) {
		t.Error("the operator's status has changed")
	}
	if !strings.Contains(public.String(), "to see them, run it\n") {
		t.Errorf("the text does not say how to see more:\n%s", public)
	}
}

// Scripts and the commands of other releases decide by numbers, by flags, and by whether a text is empty.
func TestThePublicStatusLeadsToTheSameDecisions(t *testing.T) {
	var shape func(value any) any
	shape = func(value any) any {
		switch value := value.(type) {
		case string:
			return value != ""
		case []any:
			for i := range value {
				value[i] = shape(value[i])
			}
		case map[string]any:
			for key := range value {
				value[key] = shape(value[key])
			}
		}
		return value
	}
	shapeOf := func(s *Status) (fields map[string]any) {
		encoded, _ := json.Marshal(s)
		if err := json.Unmarshal(encoded, &fields); err != nil {
			t.Fatal(err)
		}
		for _, rewritten := range []string{"details_hidden", "problems", "alarms", "warnings", "findings", "foundings"} {
			delete(fields, rewritten)
		}
		return shape(fields).(map[string]any)
	}
	for _, s := range []*Status{markedStatus(), (&Status{Serving: true}).judged()} {
		public := Public(s, "run it")
		if got, want := shapeOf(public), shapeOf(s); !reflect.DeepEqual(got, want) {
			t.Errorf("got\n%v, want\n%v", got, want)
		}
		if public.Verdict.Title != s.Verdict.Title || public.Problems == nil || len(public.Alarms) != len(s.Problems) {
			t.Errorf("%q becomes %q, with the alarms %q", s.Verdict.Title, public.Verdict.Title, public.Alarms)
		}
	}
}
