package natsprivate

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// structs holds the type of each field by the names of its struct and of the field.
type structs map[string]map[string]string

// declared are all fields that this package touches.
var declared = structs{
	"Server": {
		"mu": "sync.RWMutex", "opts": "*server.Options", "optsMu": "sync.RWMutex", "info": "server.Info",
		"accounts": "sync.Map", "activeAccounts": "int32", "leafRemoteCfgs": "map[*server.leafNodeCfg]struct {}",
		"startupComplete": "chan struct {}", "grWG": "sync.WaitGroup", "routeListener": "net.Listener", "routeInfo": "server.Info",
		"routes": "map[string][]*server.client", "accRoutes": "map[string]map[string]*server.client",
		"leafs": "map[uint64]*server.client", "grMu": "sync.Mutex", "grTmpClients": "map[uint64]*server.client",
		"leafNodeInfo": "server.Info", "users": "map[string]*server.User", "nkeys": "map[string]*server.NkeyUser",
		"clients": "map[uint64]*server.client", "totalClients": "uint64", "running": "atomic.Bool", "ldm": "bool", "reloadMu": "sync.RWMutex",
		"inMsgs": "int64", "inBytes": "int64", "mqtt": "server.srvMQTT", "websocket": "server.srvWebsocket",
		"listener": "net.Listener", "leafNodeListener": "net.Listener",
		"leafNodeOpts": "struct { resolver server.netResolver; dialTimeout time.Duration; dialer server.netDialer }",
	},
	"":              {"dialer": "server.netDialer"}, // the type of leafNodeOpts has no name
	"srvMQTT":       {"listener": "net.Listener"},
	"srvWebsocket":  {"mu": "sync.RWMutex", "server": "*http.Server"},
	"Sublist":       {"genid": "uint64"},
	"SublistResult": {"psubs": "[]*server.subscription", "qsubs": "[][]*server.subscription"},
	"Options":       {"MQTT": "server.MQTTOpts"},
	"MQTTOpts":      {"rejectQoS2Pub": "bool", "downgradeQoS2Sub": "bool"},
	"DirJWTStore":   {"changed": "server.JWTChanged"},
	"Account": {
		"mu": "sync.RWMutex", "claimJWT": "string", "expired": "atomic.Bool", "incomplete": "bool", "sl": "*server.Sublist",
		"imports": "server.importMap", "exports": "server.exportMap", "mappings": "[]*server.mapping",
		"clients": "map[*server.client]struct {}", "sysclients": "int32", "nrclients": "int32",
		"lmu": "sync.RWMutex", "lleafs": "[]*server.client", "nrleafs": "int32", "strack": "map[string]server.sconns", "routePoolIdx": "int",
	},
	"sconns":           {"leafs": "int32"},
	"importMap":        {"streams": "[]*server.streamImport", "services": "map[string][]*server.serviceImport"},
	"exportMap":        {"responses": "map[string]*server.serviceImport"},
	"streamImport":     {"acc": "*server.Account", "from": "string", "to": "string", "tr": "*server.subjectTransform", "invalid": "bool"},
	"serviceImport":    {"acc": "*server.Account", "to": "string", "invalid": "bool"},
	"mapping":          {"src": "string", "dests": "[]*server.destination", "cdests": "map[string][]*server.destination"},
	"destination":      {"tr": "*server.subjectTransform"},
	"subjectTransform": {"dest": "string"},
	"leafNodeCfg":      {"RWMutex": "sync.RWMutex", "RemoteLeafOpts": "*server.RemoteLeafOpts"},
	"client": {"mu": "sync.RWMutex", "nc": "net.Conn", "mpay": "int32", "msubs": "int32", "subs": "map[string]*server.subscription",
		"opts": "server.ClientOpts", "leaf": "*server.leaf", "kind": "int", "headers": "bool", "srv": "*server.Server", "acc": "*server.Account",
		"pa": "server.pubArg", "in": "server.readCache", "rtt": "time.Duration", "cid": "uint64", "mqtt": "*server.mqtt",
		"user": "*server.NkeyUser", "darray": "[]*server.subscription",
		"perms": "*server.permissions", "ws": "*server.websocket", "flags": "server.clientFlag", "out": "server.outbound",
		"start": "time.Time", "last": "time.Time", "host": "string", "port": "uint16", "pubKey": "string", "nameTag": "string", "authErr": "error", "outMsgs": "int64", "outBytes": "int64",
		"inMsgs": "int64", "inBytes": "int64", "replies": "map[string]*server.resp", "ping": "server.pinfo", "rttStart": "time.Time", "route": "*server.route"},
	"route":       {"remoteName": "string", "accName": "[]uint8", "poolIdx": "int", "noPool": "bool"},
	"pinfo":       {"tmr": "*time.Timer", "out": "int"},
	"outbound":    {"sg": "*sync.Cond", "nb": "net.Buffers", "pb": "int64", "wdl": "time.Duration"},
	"permissions": {"sub": "server.perm", "pub": "server.perm", "resp": "*server.ResponsePermission", "pcache": "sync.Map"},
	"perm":        {"allow": "*server.Sublist", "deny": "*server.Sublist"},
	"mqtt":        {"cid": "string"},
	"pubArg": {"delivered": "bool", "reply": "[]uint8", "hdr": "int", "queues": "[][]uint8",
		"subject": "[]uint8", "size": "int", "szb": "[]uint8", "hdb": "[]uint8", "origin": "[]uint8"},
	"readCache":   {"rts": "[]server.routeTarget", "msgs": "int32", "bytes": "int32", "tst": "time.Duration", "results": "map[string]*server.SublistResult"},
	"routeTarget": {"sub": "*server.subscription", "qs": "[]uint8", "qsubs": "[]*server.subscription"},
	"leaf": {"remote": "*server.leafNodeCfg", "remoteServer": "string", "remoteCluster": "string", "remoteAccName": "string",
		"remoteDomain": "string"},
	"subscription": {"subject": "[]uint8", "queue": "[]uint8", "shadow": "[]*server.subscription", "im": "*server.streamImport", "closed": "int32",
		"client": "*server.client", "icb": "server.msgHandler", "leaf": "bool", "origin": "[]uint8", "si": "bool"},
}

// Check returns an error if this program was built with another version of the NATS server, or with a fork that lacks a
// declared field.
var Check = sync.OnceValue(func() error { return cmp.Or(checkVersion(server.VERSION), declared.check()) })

func checkVersion(version string) error {
	if version == VerifiedVersion {
		return nil
	}
	return fmt.Errorf("this program was built with nats-server %s, but Holdfast works only with %s; build it with the version in Holdfast's go.mod",
		version, VerifiedVersion)
}

func (all structs) check() error {
	unseen := maps.Clone(all)
	var differences []error
	var visit func(reflect.Type)
	visit = func(t reflect.Type) {
		switch t.Kind() {
		case reflect.Map:
			visit(t.Key())
			visit(t.Elem())
		case reflect.Pointer, reflect.Slice:
			visit(t.Elem())
		case reflect.Struct:
			if t.NumField() == 0 { // the element of a set has no name either
				return
			}
			fields := unseen[t.Name()]
			delete(unseen, t.Name())
			for _, name := range slices.Sorted(maps.Keys(fields)) {
				if f, found := t.FieldByName(name); found && f.Type.String() == fields[name] {
					visit(f.Type)
				} else {
					differences = append(differences, fmt.Errorf("%s has no field %s of type %s", t.Name(), name, fields[name]))
				}
			}
		}
	}
	visit(reflect.TypeFor[server.Server]())
	visit(reflect.TypeFor[server.DirJWTStore]())
	visit(reflect.TypeFor[server.SublistResult]())
	for _, name := range slices.Sorted(maps.Keys(unseen)) {
		differences = append(differences, fmt.Errorf("no declared field leads to %s", name))
	}
	difference := errors.Join(differences...)
	if difference == nil {
		difference = checkHandler()
	}
	if difference == nil {
		return nil
	}
	return fmt.Errorf("this program was built with NATS server %s, which it does not support; build it with the version in Holdfast's go.mod: %w",
		server.VERSION, difference)
}

// open returns a declared field, which may then be read and written. holder is a pointer to a struct, or a
// reflect.Value. A path leads through nested structs.
func open(holder any, path ...string) reflect.Value {
	value, is := holder.(reflect.Value)
	if !is {
		value = reflect.ValueOf(holder)
	}
	for _, name := range path {
		value = reflect.Indirect(value)
		f := value.FieldByIndex(fieldIndex(value.Type(), name))
		value = reflect.NewAt(f.Type(), unsafe.Pointer(f.UnsafeAddr())).Elem()
	}
	return value
}

// fieldIndexes caches fieldIndex, because a search by name takes a tenth of a device's login.
var fieldIndexes sync.Map

func fieldIndex(holder reflect.Type, name string) []int {
	type key struct {
		holder reflect.Type
		name   string
	}
	if index, known := fieldIndexes.Load(key{holder, name}); known {
		return index.([]int)
	}
	f, exists := holder.FieldByName(name)
	if !exists || declared[holder.Name()][name] == "" {
		panic(fmt.Sprintf("natsprivate: the field %s of %s is not declared", name, holder))
	}
	fieldIndexes.Store(key{holder, name}, f.Index)
	return f.Index
}

// field is open for a field whose type has a public name.
func field[T any](holder any, path ...string) *T {
	return open(holder, path...).Addr().Interface().(*T)
}

// lock locks a server, an account or a connection, and returns the function that unlocks it.
func lock(holder any) (unlock func()) {
	mu := field[sync.RWMutex](holder, "mu")
	mu.Lock()
	return mu.Unlock
}

func readLock(holder any) (unlock func()) {
	mu := field[sync.RWMutex](holder, "mu")
	mu.RLock()
	return mu.RUnlock
}
