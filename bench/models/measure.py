"""Measures the examples with their pretrained models. Needs torch, torchvision, transformers, pillow and av."""

import argparse
import json
import os
import re
import string
import subprocess
import tempfile
import time
from collections import Counter
from pathlib import Path
from statistics import mean, median

ROOT = Path(__file__).resolve().parents[2]
BINARIES = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "release"
BERT, RESNET = "distilbert/distilbert-base-cased-distilled-squad", "microsoft/resnet-50"
ROUNDS = 5


def answers(path):
    """F1 on a file in SQuAD's format, with all its articles as the documents."""
    articles = json.loads(path.read_text())["data"]
    asked = [one for article in articles for paragraph in article["paragraphs"] for one in paragraph["qas"]]
    with tempfile.TemporaryDirectory() as folder:
        for article in articles:
            text = "\n\n".join(paragraph["context"] for paragraph in article["paragraphs"])
            Path(folder, article["title"].replace("/", " ") + ".txt").write_text(text)
        given = run("question-answering", "--documents", folder, *(f"--question={one['question']}" for one in asked))
    texts = [one["found"]["answer"] if one["found"] else "" for one in given]
    scores = [max(f1(text, right["text"]) for right in one["answers"]) for text, one in zip(texts, asked, strict=True)]
    print(f"F1 {100 * mean(scores):.1f} on {len(asked)} questions about {len(articles)} articles")


def labels(path):
    """How often the top label equals that of transformers, which gets its frames from PyAV."""
    import av
    from transformers import pipeline

    report = run("video-analytics", "--clip", path, "--frames", "64")
    ours = {int(frame): label for chunk in report["chunks"] for frame, label in chunk["frames"].items()}
    classify = pipeline("image-classification", RESNET)
    frames = (one for one in enumerate(av.open(path).decode(video=0)) if one[0] in ours)
    same = sum(classify(frame.to_image())[0]["label"].split(",")[0] == ours[number] for number, frame in frames)
    print(f"{same} of {len(ours)} frames have the same label; seen: {report['seen']}")


def times(path):
    """Ratios of times. Also writes times.json, which the comparison with the paper reads."""
    import torch
    from transformers import AutoModelForImageClassification, AutoModelForQuestionAnswering, AutoTokenizer

    rust = subprocess.Popen([BINARIES / "jointlambda-bench-models", path], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def ask(name):
        print(name, file=rust.stdin, flush=True)
        return json.loads(rust.stdout.readline())

    torch.set_grad_enabled(False)
    tokens, bert = AutoTokenizer.from_pretrained(BERT), AutoModelForQuestionAnswering.from_pretrained(BERT)
    pairs = [(one["question"], passage["text"]) for one in ask("passages") for passage in one["passages"]]
    resnet, images = AutoModelForImageClassification.from_pretrained(RESNET), torch.rand(40, 3, 224, 224)

    def read(size):
        for at in range(0, len(pairs), size):
            bert(**tokens(pairs[at : at + size], padding=True, return_tensors="pt", return_token_type_ids=False))

    def classify(size):
        for batch in images.split(size):
            resnet(batch)

    measured = {}
    for name, function, peer in [("questions", "answer", read), ("video of 4", None, None), ("video of 8", "recognise", classify)]:
        ask(name)  # loads the model
        rounds, ratios = [], []
        for _ in range(ROUNDS):
            rounds.append(ask(name))
            if peer:
                ratios.append(rounds[-1][function]["ms"] / min(milliseconds(peer, size) for size in (1, 8)))
        measured[name] = {
            call: {key: round(median(one[call][key] for one in rounds)) for key in ("ms", "bytes")} for call in rounds[0]
        }
        if peer:
            show(f"{function} ÷ PyTorch {torch.__version__} at its better batch size", ratios)
    Path(__file__).with_name("times.json").write_text(json.dumps(measured, indent=2) + "\n")
    for name in ["run of questions", "runs of one question", "run of video"]:
        show(f"{name} ÷ direct calls", [ask(name) for _ in range(ROUNDS)])


def run(example, *flags):
    return json.loads(subprocess.check_output([BINARIES / example, "run", "--json", *flags]))["result"]


def f1(given, right):
    """SQuAD's measure: shared words, without case, punctuation and articles."""
    bare = (text.lower().translate(str.maketrans("", "", string.punctuation)) for text in (given, right))
    given, right = (Counter(re.sub(r"\b(a|an|the)\b", " ", text).split()) for text in bare)
    return 2 * (given & right).total() / max(1, given.total() + right.total())


def milliseconds(function, *arguments):
    began = time.perf_counter()
    function(*arguments)
    return (time.perf_counter() - began) * 1e3


def show(what, ratios):
    print(f"{what}: {median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})", flush=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(required=True)
    for measure, what in [(answers, "SQUAD.json"), (labels, "VIDEO"), (times, "VIDEO")]:
        command = commands.add_parser(measure.__name__, help=measure.__doc__)
        command.add_argument("path", type=Path, metavar=what)
        command.set_defaults(measure=measure)
    arguments = parser.parse_args()
    packages = ["-pjointlambda-bench-models", "-pquestion-answering", "-pvideo-analytics"]
    subprocess.run(["cargo", "build", "--release", "--features=models", *packages], cwd=ROOT, check=True)
    arguments.measure(arguments.path)
