package steering

import (
	"encoding/json"

	"portolan/internal/abi"
)

//go:wasmexport portolan:steering/policy@0.1.0#validate
func validate(a, b uint32) uint32 {
	return answer(abi.Argument[[]byte](a, b), func() (struct{}, error) { return struct{}{}, nil })
}

//go:wasmexport portolan:steering/policy@0.1.0#steer
func steer(a, b, spread, c, d, e, f uint32, seed uint64, g, h, i, j uint32) uint32 {
	snapshot := Snapshot{
		Service:    abi.Argument[string](a, b),
		Spread:     spread != 0,
		Sites:      abi.Argument[[]Site](c, d),
		Lines:      abi.Argument[[]Line](e, f),
		Seed:       seed,
		Extensions: abi.Argument[[]Extension](g, h),
	}
	return answer(abi.Argument[[]byte](i, j), func() (Proposal, error) { return registered.Steer(snapshot) })
}

// failure is the variant error, whose cases are invalid and unusable.
type failure struct {
	isUnusable bool
	text       string
}

func answer[T any](settings []byte, method func() (T, error)) uint32 {
	if registered == nil {
		panic("call steering.Register in an init function: main does not run")
	}
	err := json.Unmarshal(settings, registered)
	if err == nil {
		err = registered.Validate()
	}
	if err != nil {
		return abi.Lower(abi.Result[T, failure]{Err: &failure{text: err.Error()}})
	}
	value, err := method()
	if err != nil {
		return abi.Lower(abi.Result[T, failure]{Err: &failure{isUnusable: true, text: err.Error()}})
	}
	return abi.Lower(abi.Result[T, failure]{OK: &value})
}
