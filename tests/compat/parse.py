"""Turns what the programs print into sets of names, in the form of the release's lists."""
import ast
import re


def json_members(value, path=""):
    """Every member as a path, such as ".broker.levels[].waiting"."""
    found = set()
    if isinstance(value, dict):
        for key, inner in value.items():
            found |= {f"{path}.{key}"} | json_members(inner, f"{path}.{key}")
    elif isinstance(value, list):
        for inner in value:
            found |= json_members(inner, path + "[]")
    return found


def members_by_source(outputs, separator):
    """The members of several JSON values, each after the name of the command or route that printed it."""
    return {source + separator + member for source, value in outputs.items() for member in json_members(value)}


def _labels(text):
    for name, labels in re.findall(r"^(\w+)\{(.*)\} ", text, re.M):
        for label, value in re.findall(r'(\w+)="((?:[^"\\]|\\.)*)"', labels):
            yield name, label, value


def metrics(text):
    """Each family with its type, and each with the names of its labels."""
    families = {f"{name} {kind}" for name, kind in re.findall(r"^# TYPE (\S+) (\S+)", text, re.M)}
    return families | {f"{name}{{{label}}}" for name, label, _ in _labels(text)}


def label_values(text):
    """The label values that queries select by. Bucket bounds and the version are free to change."""
    return {f'{name}{{{label}="{value}"}}' for name, label, value in _labels(text) if label not in ("le", "version")}


def log_fields(text):
    """Each event with each of its fields, as "link.up peer"."""
    unquoted = re.sub(r'"(?:[^"\\\n]|\\.)*"', "", text)
    return {f"{event} {field}" for event, rest in re.findall(r" event=(\S+)(.*)", unquoted)
            for field in re.findall(r" (\w+)=", rest)}


def options(text):
    """The output of --print-config, as "section.key = value", without the list of queues."""
    found, section = set(), ""
    for indent, key, value in re.findall(r"^( *)(\w+):(.*?)(?: # [^#\n]*)?$", text.split("\nqueues:")[0], re.M):
        if not indent:
            section = "" if value else key + "."
        if value:
            found.add(f"{section}{key} ={value}")
    return found


def option_choices(text):
    """(option, word) for each word that the comments of a sample configuration offer, as in "(auto, always or never)"."""
    section = ""
    for comment, indent, key, value in re.findall(r"((?:^ *#.*\n)+)( *)(\w+):(.*)", text, re.M):
        if not indent:
            section = "" if value else key + "."
        offered = re.search(r"\(((?:\w+, )*\w+ or \w+)\)", " ".join(comment.replace("#", "").split()))
        for word in re.split(", | or ", offered[1]) if offered else ():
            yield section + key, word


def schema_values(whole, schema=None, path=""):
    """Each value that a JSON schema knows, as "autoscaling.kind", and each word that one accepts, as "autoscaling.kind=hpa"."""
    schema = schema or whole
    schema = schema.get("allOf", [schema])[0]
    if "$ref" in schema:
        schema = whole["definitions"][schema["$ref"].split("/")[-1]]
    found = {path, *(f"{path}={word}" for word in schema.get("enum", ()))}
    for name, part in schema.get("properties", {}).items():
        if part:
            found |= schema_values(whole, part, f"{path}.{name}".lstrip("."))
    return found - {""}


def python_calls(text):
    """A module's environment variables, and each parameter of its public functions, as "consume 6 stop = None".

    "consume requires 3" counts the parameters without a default, so a new parameter passes only if it has one.
    """
    found = set(re.findall(r'"(HARBINGER_\w+)"', text))
    for function in ast.parse(text).body:
        if not isinstance(function, ast.FunctionDef) or function.name.startswith("_"):
            continue
        signature = function.args
        n_required = len(signature.args) - len(signature.defaults)
        defaults = [""] * n_required + [f" = {ast.unparse(value)}" for value in signature.defaults]
        for place, (parameter, default) in enumerate(zip(signature.args, defaults), 1 + len(signature.posonlyargs)):
            found.add(f"{function.name} {place} {parameter.arg}{default}")
        found.add(f"{function.name} requires {n_required + signature.kw_defaults.count(None)}")
    return found


def javascript_calls(text):
    """Each parameter of a module's exported functions, as "consume 1 url", and each option that it reads, as "option signal"."""
    options = re.findall(r"\boptions\.(\w+)", text)
    for members in re.findall(r"const \{([^}]*)\} = options", text):
        options += members.split(",")
    found = {f"option {option.strip()}" for option in options}
    for name, parameters in re.findall(r"^export (?:async )?function (\w+)\(([^)]*)\)", text, re.M):
        found |= {f"{name} {place} {parameter.strip()}" for place, parameter in enumerate(parameters.split(","), 1)}
    return found


def proto(text):
    """The package, calls, fields and enum values of a .proto file, each with the message that contains it."""
    found, scope = set(), []
    for statement, end in re.findall(r"([^{};]*)([{};])", re.sub(r"//.*", "", text)):
        statement = " ".join(statement.split())
        if end == "{":
            scope.append(statement)
        elif end == "}":
            scope.pop()
        if statement:
            found.add(": ".join(scope + [statement] * (end == ";")))
    return found
