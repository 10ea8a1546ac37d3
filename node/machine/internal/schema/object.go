package schema

import "encoding/json"

// ObjectInfo has the fields of an object's description (ADR-20) that say where its content is.
type ObjectInfo struct {
	NUID    string `json:"nuid"` // the last token of its chunks' subject
	Chunks  uint64 `json:"chunks"`
	Deleted bool   `json:"deleted"`
	Options struct {
		Link *struct{} `json:"link"`
	} `json:"options"`
}

// DecodeObjectInfo reads the description of an object, as a client has published it.
func DecodeObjectInfo(data []byte) (info ObjectInfo, err error) {
	err = json.Unmarshal(data, &info)
	return info, err
}
