package natsprivate

import (
	"fmt"
	"reflect"
	"sync"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// Field returns a field of the struct that holder points to. A path leads through nested structs.
func Field[T any](holder any, path ...string) *T {
	field := open(reflect.ValueOf(holder), path...)
	if field.Type() != reflect.TypeFor[T]() {
		panic(fmt.Sprintf("natsprivate: in NATS server %s, the field %v of %T is no %s", server.VERSION, path, holder, reflect.TypeFor[T]()))
	}
	return (*T)(field.Addr().UnsafePointer())
}

// open returns a field that may be read and written although it is private.
func open(holder reflect.Value, path ...string) reflect.Value {
	for _, name := range path {
		field := reflect.Indirect(holder).FieldByName(name)
		if !field.IsValid() {
			panic(fmt.Sprintf("natsprivate: in NATS server %s, %s has no field %s", server.VERSION, holder.Type(), name))
		}
		holder = reflect.NewAt(field.Type(), unsafe.Pointer(field.UnsafeAddr())).Elem()
	}
	return holder
}

// lock locks a server, an account or a connection, and returns the function that unlocks it.
func lock(holder any) (unlock func()) {
	mu := Field[sync.RWMutex](holder, "mu")
	mu.Lock()
	return mu.Unlock
}

func readLock(holder any) (unlock func()) {
	mu := Field[sync.RWMutex](holder, "mu")
	mu.RLock()
	return mu.RUnlock
}
