package architecture

import "maps"

// layer is what one package of the module may do.
type layer struct {
	// imports lists the packages of the module that may be imported, relative
	// to its root.
	imports []string
	// pure forbids clocks, sockets, files, goroutines, locks and randomness
	// that nobody seeded.
	pure bool
	// external lists what a pure package may import beyond the harmless part of
	// the standard library. Other packages are free: go.mod is their list.
	external []string
}

// featureList says what each cluster level turns on. It has only constants and texts, so every package may
// import it.
const featureList = "internal/feature"

// lossCauses names the causes of losses. It too has only constants and texts, and every package may import it.
const lossCauses = "internal/losscause"

// memoryHolders names the holders of memory, which all layers report. Every package may import it.
const memoryHolders = "internal/holder"

// bufferCaps is the table of the large buffers. Every package may import it.
const bufferCaps = "internal/buffers"

// natsSchema has the JSON types and the error constructors of the JetStream
// API, which are not written a second time.
const natsSchema = "github.com/nats-io/nats-server/v2/server"

// handedLogger is for packages that write lines to a logger that they are
// handed, which changes nothing that they decide.
const handedLogger = "log/slog"

// backupFormat is the format of a stream's backup, which is nats-server's own:
// an archive, compressed with S2.
const (
	backupFormat      = "github.com/nats-io/nats-server/v2/server/archive"
	backupCompression = "github.com/klauspost/compress/s2"
)

// cronPatterns reads the patterns of schedules, and knows when they are due. It
// is handed the time.
const cronPatterns = "github.com/robfig/cron/v3"

// layers is the map of the house. A package that is not in it fails the test:
// a new one needs a decision about where it stands.
var layers = union(coreLayers, walLayers, machineLayers, frontendLayers, memberLayers, mqttLayers, nodeLayers, programLayers)

func union(parts ...map[string]layer) map[string]layer {
	all := make(map[string]layer)
	for _, part := range parts {
		maps.Copy(all, part)
	}
	return all
}

// coreLayers are the protocols, their storage and their transport.
var coreLayers = map[string]layer{
	"protocol":                    {pure: true},
	"internal/host/shell":         {pure: true},
	"internal/forecast":           {imports: []string{"internal/host/mounts/fate", "internal/stan/stanmap"}, pure: true},
	"internal/host/printable":     {pure: true},
	"internal/host/unit/unitpath": {pure: true},
	"internal/host/ports":         {},
	"internal/host/beacon":        {imports: []string{"internal/host/ports"}},
	"internal/host/unit":          {imports: []string{"internal/host/unit/unitpath"}},
	"internal/host/mounts":        {imports: []string{"internal/host/mounts/fate", "internal/host/shell", "internal/host/sitepath"}},
	"internal/host/mounts/fate":   {pure: true},
	"internal/host/timetext":      {},
	"internal/host/usertext":      {pure: true, external: []string{"golang.org/x/text/encoding/unicode", "golang.org/x/text/transform"}},
	"internal/host/atomicfile":    {},
	"internal/units":              {pure: true},
	"internal/tomltext":           {pure: true},
	memoryHolders:                 {pure: true},
	bufferCaps:                    {pure: true},
	lossCauses:                    {pure: true},
	featureList:                   {pure: true, imports: []string{"protocol"}},
	"replication":                 {pure: true, imports: []string{"protocol"}},
	"mesh":                        {pure: true, imports: []string{"protocol"}},
	"mesh/transport":              {imports: []string{"internal/host/ports", "internal/host/printable", "protocol"}},
	"node/replica":                {pure: true, imports: []string{"protocol", "replication", "mesh"}},
	"test/explore":                {imports: []string{"protocol", "replication", "mesh", "node/replica"}},
}

// impureImports are the standard packages, with everything below them, that a
// pure package must not import.
var impureImports = []string{
	"context", "crypto/rand", "crypto/tls", "database", "hash/maphash", "io/fs", "io/ioutil", "log", "math/rand",
	"net", "os", "path/filepath", "plugin", "runtime", "sync", "syscall", "testing", "unique", "weak",
}

// seededRandom is below math/rand and allowed: its sources are seeded by
// whoever makes them. The functions of the package itself are not.
const seededRandom = "math/rand/v2"

// impureCalls are the functions, by import path, that a pure package must not
// use. For seededRandom it is every function but these constructors.
var impureCalls = map[string][]string{
	"time": {"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "Tick", "NewTimer", "NewTicker", "LoadLocation"},
	"fmt":  {"Print", "Printf", "Println", "Scan", "Scanf", "Scanln"},
}

// randomConstructors make a source out of a seed; the types are harmless.
var randomConstructors = []string{"New", "NewPCG", "NewChaCha8", "NewZipf", "Rand", "Source", "PCG", "ChaCha8", "Zipf"}
