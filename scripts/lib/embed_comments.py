"""Writes embeddings of the doc comments of the crates that `cargo metadata` lists on standard input, in random order."""

import json
import random
import re
import sys
from pathlib import Path

import numpy as np
import onnxruntime
from huggingface_hub import hf_hub_download
from tokenizers import Tokenizer

MODEL = "Xenova/all-MiniLM-L6-v2"
COUNT = 101_000
BATCH = 128
TOKENS_MAX = 24
PROSE = re.compile(r"^\s*//[/!]?\s+([A-Za-z][A-Za-z ,.'`-]{30,})$", re.MULTILINE)


def sentences() -> list[str]:
    packages = json.load(sys.stdin)["packages"]
    roots = [Path(package["manifest_path"]).parent for package in packages if package["source"]]
    files = (file for root in roots for pattern in ("*.rs", "*.cc", "*.h") for file in root.rglob(pattern))
    found = sorted({line.lower() for file in files for line in PROSE.findall(file.read_text(errors="replace"))})
    if len(found) < COUNT:
        sys.exit(f"only {len(found)} comments were found")
    return random.Random(1).sample(found, COUNT)


def embed(texts: list[str]) -> np.ndarray:
    onnxruntime.disable_telemetry_events()
    model = onnxruntime.InferenceSession(hf_hub_download(MODEL, "onnx/model.onnx"))
    tokenizer = Tokenizer.from_file(hf_hub_download(MODEL, "tokenizer.json"))
    tokenizer.enable_truncation(TOKENS_MAX)
    tokenizer.enable_padding()
    vectors = np.empty((len(texts), 384), np.float32)
    # Texts of similar length need little padding.
    order = sorted(range(len(texts)), key=lambda at: len(texts[at]))
    for start in range(0, len(order), BATCH):
        places = order[start : start + BATCH]
        encoded = tokenizer.encode_batch([texts[at] for at in places])
        ids, mask = np.array([one.ids for one in encoded]), np.array([one.attention_mask for one in encoded])
        states = model.run(None, {"input_ids": ids, "attention_mask": mask, "token_type_ids": np.zeros_like(ids)})[0]
        vectors[places] = (states * mask[:, :, None]).sum(axis=1)
    vectors /= np.linalg.norm(vectors, axis=1, keepdims=True)
    return vectors


np.save(sys.argv[1], embed(sentences()))
