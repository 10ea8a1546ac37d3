package replica

import (
	"reflect"
	"testing"

	"holdfast/mesh"
)

// A field that sameLocal leaves out would change without the membership core knowing it.
func TestSameLocalComparesEveryField(t *testing.T) {
	var zero, changed mesh.Local
	var change func(path string, v reflect.Value)
	change = func(path string, v reflect.Value) {
		switch {
		case path == "Local.Log": // it is always the same one
			return
		case v.Kind() == reflect.Struct:
			for i := range v.NumField() {
				change(path+"."+v.Type().Field(i).Name, v.Field(i))
			}
			return
		case v.Kind() == reflect.Array:
			change(path+"[0]", v.Index(0))
			return
		case v.Kind() == reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		case v.Kind() == reflect.Bool:
			v.SetBool(true)
		case v.Kind() == reflect.String:
			v.SetString("other")
		case v.CanUint():
			v.SetUint(1)
		default:
			t.Fatalf("this test cannot change %s of type %s", path, v.Type())
		}
		if sameLocal(&zero, &changed) {
			t.Errorf("sameLocal ignores %s", path)
		}
		v.SetZero()
	}
	change("Local", reflect.ValueOf(&changed).Elem())
	if !sameLocal(&zero, &changed) {
		t.Error("equal values differ")
	}
}
