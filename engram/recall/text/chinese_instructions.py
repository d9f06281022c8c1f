"""How Chinese, in simplified characters, gives and ends a standing instruction. All patterns are for text with ASCII punctuation.

A verb has no imperative form, and a subject is often left out. So an instruction is known by its order: no subject but "you", the
time, adverbs and phrases with a preposition, then the verb. Aspect, question words and forecasts make it a statement or a question.
"""

from typing import Final

from engram.recall.text.instruction_phrases import InstructionPhrases

_FROM_NOW_ON: Final = r"从(?:现在|今天|此刻|今|此)(?:起|开始|以后|往后)|即日起|今后|以后|往后"
_ALWAYS: Final = r"始终|永远|一律|默认|每次|每回|任何时候|(?<=[请要])(?:总是|一直)|再也(?=不要|别)"
"""Without "please" or "must", 总是 and 一直 describe what happens."""
_LASTING: Final = rf"(?:{_FROM_NOW_ON}|{_ALWAYS})"
_DO_NOT: Final = r"(?:不要|别|不许|不准|勿|不用|不必|不需要|无需)"
_ANSWER: Final = r"(?:回答|回复|答复|作答|答案|解释|输出)"
_VERBS: Final = (
    rf"{_ANSWER}|使用|采用|改用|用(?![户不得完])|说(?!不定)|讲|写|叫我|喊我|称呼|避免|告诉我|问我|给我|给出|帮我|附上|附带|加上|添加|带上|显示|"
    r"翻译|检查|提醒我|提到|提起|提及|提供|建议|推荐|引用|注明|标注|标明|预订|换算|转换|总结|列出|确认|纠正|道歉|保留|省略|保持简[短洁]"
)
_SHORT_VERBS: Final = r"加(?![班油])|带|发(?![生现烧脾])|提(?![前高])|给|列|问(?!题)"
"""They begin many other words, so they count only after an adverb or a negation."""
_ADVERBS: Final = r"都|也|就|只|先|少|要|请|一定|务必|必须|尽量|千万|直接|记得|统一|全部|优先|简[短洁单]|详细"
_FILLERS: Final = (
    r"[你您]好|请|麻烦|拜托|[你您]|还有(?:一点|一件事)?|另外|对了|顺便说一[下句]|那么?|不过|但是|所以|好的|好了|好吧|嗯|哦|谢谢|"
    r"记住|记得|注意|算了|还是|我(?:希望|想让|想请|需要|要求|要)[你您]|能不能|能否|可不可以|可以|能|一定|千万|要"
)
_MODIFIER: Final = rf"(?:{_ADVERBS}|{_DO_NOT}再?|{_LASTING}|[跟和对向为替]我|(?:所有|每[个条])?的(?=[回答]))"
_OBJECT: Final = r"(?:[把将按]|在(?=回答|回复|每|结尾|开头|代码))[^,]{1,14}?"
"""With its preposition, it stands before the verb: 把价格换算成欧元."""
_ACTION: Final = (
    rf"{_MODIFIER}{{0,3}}(?:{_OBJECT})?(?:{_VERBS}|(?<=[都只先少要请必量得别再许准勿用我终认律])(?:{_SHORT_VERBS}))"
)
_START: Final = rf"^(?:(?:{_FILLERS}|{_FROM_NOW_ON}|现在)[ ,]*+){{0,4}}"
_STOP: Final = rf"(?:{_DO_NOT}(?:再|老是|总是)|停止)"
_NAME: Final = r"(?![去来起做上下吃出过回的们一怎如干别不很太真好])(?: ?[a-z*]{2,20} ?|\w{1,4}?)(?:吧|就(?:好|行|可以)了?|即可|好了)?(?:[,.!]|$)"
"""Before a verb, 叫我 means "tell me to" or "wake me"."""

PHRASES: Final = InstructionPhrases(
    from_now_on=_FROM_NOW_ON,
    always=_ALWAYS,
    verbs=_ACTION,
    polite_requests=r"(?!)",  # among the fillers: the verb keeps its form after them
    standalone="|".join(
        (
            rf"(?:我[叫是姓][^,]{{1,8}},[你请]?(?:以后|可以)?)?(?:就|直接|改|{_DO_NOT}再?)?(?:叫我|喊我|称呼我为?){_NAME}",
            rf"{_DO_NOT}使?用 ?(?:表情|emoji|缩写|术语|项目符号|敬语)",
            rf"{_STOP}(?:[给跟向]我)?(?:使?用|添?加(?!班)|提|推荐|建议|道歉)",
            rf"{_LASTING}[ ,]?(?:(?:{_FILLERS})[ ,]?){{0,3}}{_ACTION}",  # 你以后能用中文回答吗?
            rf"(?:所有|每[个条一]{{1,2}})的?{_ANSWER}[^,]{{0,4}}[都请要]",  # 所有回答都要简短
            rf"^(?:总是|一直)使?用[^,]{{1,8}}{_ANSWER}我?\W?$",  # 总是用中文回答
            # A topic or a condition may come first: 以后价格都用欧元, 写代码时请始终加注释
            rf"{_LASTING},?[^,我他她]{{1,10}}?(?:都|请|一律|统一|记得|{_DO_NOT}){_ACTION}",
            rf"(?:{_LASTING}|每当)[^,他她]{{2,20}}?(?:,|时|时候)(?=[你都请别]|不要|记得)你?{_ACTION}",
            rf"[^,他她]{{2,20}}?(?:时|时候),?请?{_LASTING}{_ACTION}|[^,我他她]{{2,6}}?(?:请{_LASTING}|一律){_ACTION}",
            # With "please", any verb will do. 请多关照 is a courtesy, and 请客 and 请假 are other verbs.
            rf"(?:{_LASTING},?请(?![多客假教问求人个他她我]|你[吃喝])|请你?{_LASTING}(?!再|记住|相信|不要[放忘]))[^,]{{3}}",
            # So may a reason: 我吃素,以后别推荐肉菜
            rf"(?:我|的?{_ANSWER}|太)[^,]{{2,30}},(?:所以)?(?=[^,]{{0,12}}(?:[请你别]|不要|[给叫]我|{_ANSWER}))请?你?{_LASTING}你?{_ACTION}",
        )
    ),
    revocations=_START
    + "(?:"
    + "|".join(
        (
            rf"又?可以(?:重新|继续|再)(?:{_VERBS})(?!.*[吗?])|又?可以{_ACTION}[^,]{{1,12}}了(?![吗?])",  # 可以用表情了
            rf"(?:不用|不必|不需要|无需)再(?:{_ACTION}|[那这]么)",  # 不用再附上来源了
            r"(?:[改换切用说]|切换)回|恢复(?:使?用|[成到]|\w[文语])|还是(?:[用说]|叫我)[^,]{1,10}吧",  # 换回中文
            r"(?:取消|撤销|忘掉|忘了|忘记|忽略)[^,]{0,20}(?:要求|规则|指令|说的|说过)",
        )
    )
    + ")",
    cessation=rf"{_STOP}{_ACTION}|{_DO_NOT}{_ACTION}[^,]{{0,12}}了",
    negation=rf"{_DO_NOT}|避免|停止",
    fillers=_FILLERS,
    instruction_keywords="对话 聊天 会话 从现 从今 从此 即日 今后 以后 往后 始终 永远 一律 默认 每 任何 总是 一直 所有 "
    "叫我 喊我 称呼 不要 别 不许 不准 勿 不用 不必 不需 无需 停止",
    revocation_keywords="可以 不要 别 不许 不准 勿 不用 不必 不需 无需 停止 回 恢复 还是 取消 撤销 忘 忽略",
    exceptions="|".join(
        (
            r"[\u3041-\u30ff]",  # Japanese
            r"(?<!不管)(?<!无论)(?:什么(?!都)|啥|怎么|哪|谁|多少)(?!.{0,20}都)|是不是|会不会|要不要|呢\W?$",
            r"^(?!.*(?:[请你您能]|可以|[好行]吗|好不好)).*[吗?]",  # a question that is no request
            r"(?<![开机社不学体])会(?![议话计员])[^,]{0,30}$|越来越|(?<!尽)可能|就(?:方便|容易|难)",  # a forecast
            r"[都总老](?:很|太|没|觉得|是错|不(?![要用许准]))|[说写用讲答]错|用不[上了着]",  # a complaint
            r"^(?!.*(?:[请别]|不要|记得|务必|以后|今后|都[要先用加附给带])).{0,3}每[次回]|^[你您](?:每次|永远|始终)(?!.*[要请别])",  # a habit
            r"(?:[他她妈爸师板生友]们?|同事)(?:[总常曾]是?|经常|[跟对]我)?(?:说|告诉|让我|叫我|要求)|这句|,这是|(?:输出|答案|回答|回复|显示|用的)是|都要花|是我的|我(?:决定|打算|发誓)",
            rf"^(?!.*(?:[请你您别]|不要|[给叫]我|{_ANSWER}|不[用必需]|停止|就[行好可])).*了\W?$",  # the user's own resolution
            r"^以后(?:[说讲]吧|告诉你)",
        )
    ),
    has_spaces=False,
)

FRAME: Final = (
    rf"{_LASTING}|{_STOP}|{_DO_NOT}|(?!道歉)(?:{_VERBS})|{_FILLERS}|{_ADVERBS}|现在|重新|继续|一[点些下]|[那这]么|[好行]吗|时候|所有|问题|[改换]回|"
    r"[我的了吧吗啊再把在跟和又这那个时加提]"
)
"""The words that any instruction may have, and that are no part of its subject."""

LANGUAGE_NAME: Final = r"(?:[中汉英德法俄日韩]|西班牙|意大利|葡萄牙|荷兰|瑞典|波兰|土耳其|阿拉伯)[文语]|普通话"
LENGTH: Final = r"简[短洁要练]|精简|详[细尽]|[长短]一?[点些]|啰嗦"
CALL_ME: Final = r"叫我|喊我|称呼我"
