"""Gives the one image of an OCI layout the name under which engines load it: name.py LAYOUT NAME:TAG

Podman and containerd each read an annotation. Docker reads manifest.json, unless it stores its images in containerd.
"""

import json
import sys
from pathlib import Path


def blob(descriptor: dict[str, str]) -> str:
    return "blobs/" + descriptor["digest"].replace(":", "/")


def name_image(layout: Path, name: str) -> None:
    index = json.loads((layout / "index.json").read_text())
    (image,) = index["manifests"]
    image["annotations"] = {"org.opencontainers.image.ref.name": name, "io.containerd.image.name": name}
    (layout / "index.json").write_text(json.dumps(index))

    manifest = json.loads((layout / blob(image)).read_text())
    entry = {"Config": blob(manifest["config"]), "RepoTags": [name], "Layers": list(map(blob, manifest["layers"]))}
    (layout / "manifest.json").write_text(json.dumps([entry]))


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    name_image(Path(sys.argv[1]), sys.argv[2])
