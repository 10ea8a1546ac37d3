package architecture

const (
	walFsys      = "wal/internal/fsys"
	walLayout    = "wal/internal/layout"
	walPagecheck = "wal/internal/pagecheck"
	walIndex     = "wal/internal/indexdb"
	walSegment   = "wal/internal/segment"
	walDirectory = "wal/internal/directory"
	walSnapshot  = "wal/internal/snapshot"
	walSeal      = "wal/internal/seal"
	walPack      = "wal/internal/pack"
	walLegacy    = "wal/internal/legacy"
)

// walLayers are the store and its parts. The index and the segment file do not know each other.
var walLayers = map[string]layer{
	"wal":        {imports: []string{"protocol", walFsys, walLayout, walPagecheck, walIndex, walSegment, walDirectory, walSnapshot, walSeal, walPack, walLegacy}},
	walFsys:      {},
	walLayout:    {pure: true, imports: []string{"protocol"}},
	walSnapshot:  {pure: true, imports: []string{"protocol", walLayout}},
	walSeal:      {imports: []string{"protocol", walLayout}},
	walPack:      {imports: []string{"protocol", walLayout, walSeal}},
	walPagecheck: {imports: []string{walFsys, walLayout}},
	walIndex:     {imports: []string{"protocol", walFsys, walLayout, walPagecheck}},
	walSegment:   {imports: []string{"protocol", walFsys, walLayout}},
	walDirectory: {imports: []string{"protocol", walFsys, walLayout}},
	walLegacy:    {imports: []string{"protocol", walFsys, walLayout, walPagecheck, walIndex, walDirectory}},
}
